package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// ErrWrongPurpose is returned if the calls' records show that they sent other keys than the ones for a purpose.
var ErrWrongPurpose = errors.New("a key for the wrong purpose makes a payment look as if it never arrived")

// usualPurpose is the Provider.KeyPurpose that the manual recommends.
const usualPurpose = "provider"

// isNoted reports whether the call or step with this note asked for the key.
func isNoted(note *callstate.Note, key string) bool {
	return slices.Contains(note.Keys, callstate.HashKey(key))
}

// CheckPurposeWasSent compares the calls' keys for a purpose with the hashes that UntilDone calls and their steps store.
// steps is as in [Store.CheckStepKeys]. The error wraps [ErrWrongPurpose] if those hashes contradict the purpose, and there's
// only a warning if some confirm it.
func (s *Store) CheckPurposeWasSent(ctx context.Context, calls []Record, purpose string, steps []string) (warning string, _ error) {
	var confirmed, contradicted atomic.Int64
	err := s.forEachRecord(calls, func(call *Record) error {
		notes, err := s.notesWithKeys(ctx, call, steps)
		key := identity.DownstreamKey(call.Stored, purpose, steps)
		switch {
		case slices.ContainsFunc(notes, func(n callstate.Note) bool { return isNoted(&n, key) }):
			confirmed.Add(1)
		case len(notes) > 0 && !slices.ContainsFunc(notes, func(n callstate.Note) bool { return n.HasMoreKeys }):
			contradicted.Add(1)
		}
		return err
	})
	switch {
	case err != nil || contradicted.Load() == 0:
		return "", err
	case confirmed.Load() > 0:
		return fmt.Sprintf("%d of these calls sent another key than the one for the purpose %q.", contradicted.Load(), purpose), nil
	}
	return "", fmt.Errorf("the store shows that another key was sent than the one for the purpose %q, and %w; "+
		"a step with a lookup uses its Provider.KeyPurpose, which is usually %q", purpose, ErrWrongPurpose, usualPurpose)
}

// notesWithKeys returns the notes that would have the key. One from outside of steps may be in any of them.
func (s *Store) notesWithKeys(ctx context.Context, call *Record, steps []string) ([]callstate.Note, error) {
	if !call.hasScopes() {
		return nil, nil
	}
	var records []driver.Record
	var err error
	notes := []callstate.Note{call.note}
	if len(steps) > 0 {
		var step driver.InspectResult
		step, err = engine.Inspect(ctx, s.driver, steprecord.Key(call.Stored, call.generation, identity.JoinParts(steps...)))
		records, notes = append(records, step.Record), nil
	} else if !call.note.IsZero() {
		var begun driver.BegunStepsResult
		begun, err = steprecord.Begun(ctx, s.driver, call.Stored, call.generation)
		records = begun.Steps
	}

	for i := range records {
		// An ordinary step's claim has only the keys of its earlier attempts, and its release adds the rest.
		if note := callstate.ParseOwner(records[i].Owner).Note; note.HasLookup || records[i].State == driver.StateReleased {
			notes = append(notes, note)
		}
	}
	return slices.DeleteFunc(notes, func(n callstate.Note) bool { return len(n.Keys) == 0 }), err
}
