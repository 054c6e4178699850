package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/engine"
)

// ErrMoved is returned for a change that would seem to succeed, although calls use another store.
var ErrMoved = errors.New("this store has only a copy of the operation, from before or during a move; make the change in the store that calls use")

var moveScope = moving.SignKey("").Scope

// isHidden reports whether lists leave the key out, because it belongs to a step or to a move.
func isHidden(k driver.Key) bool { return isStepKey(k) || strings.HasPrefix(k.Scope, moveScope) }

// checkNotMoved allows only forgetting in an incomplete copy, where a key may have run too early. The move would
// overwrite any other change.
func (s *Store) checkNotMoved(ctx context.Context, k driver.Key, action string) error {
	sign, err := s.readSign(ctx, operationOf(k))
	if err == nil && sign.Place != moving.Here && (sign.Place != moving.Incomplete || action != forgetAction) {
		return ErrMoved
	}
	return err
}

// maxCheckedOperations keeps a list of many tenants' operations quick.
const maxCheckedOperations = 20

// MoveWarnings returns a sentence for each of the records' operations whose calls use another store. It leaves
// out any that it can't check.
func (s *Store) MoveWarnings(ctx context.Context, records ...Record) (warnings []string) {
	checked := map[string]bool{}
	for i := range records {
		operation := operationOf(records[i].Stored)
		if checked[operation] || len(checked) == maxCheckedOperations {
			continue
		}
		checked[operation] = true
		switch sign, _ := s.readSign(ctx, operation); sign.Place {
		case moving.Away:
			warnings = append(warnings, fmt.Sprintf("Operation %q was moved to another store, so its records here are old copies.", operation))
		case moving.Incomplete:
			warnings = append(warnings, fmt.Sprintf("Operation %q is still in another store, so its records here are an incomplete copy.", operation))
		}
	}
	return warnings
}

func (s *Store) readSign(ctx context.Context, operation string) (moving.Sign, error) {
	read := func(ctx context.Context, keySpace string) (moving.Sign, error) {
		return moving.ReadSign(ctx, s.driver.Inspector, keySpace)
	}
	return engine.Once(ctx, read, operation)
}
