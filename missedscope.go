package idem

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// checkNoFunctionHasKey returns an error if Forget found nothing only because the scopes lack a
// function's name. Scopes that begin with one pass, because a charge and its refund often share a key,
// and forgetting the charge twice must not suggest deleting the refund.
func (t *targetRecord) checkNoFunctionHasKey(ctx context.Context) error {
	isJobByName := t.op.resolveHints.functions()
	if len(t.scopes) > 0 {
		if _, named := isJobByName[t.scopes[0]]; named {
			return nil
		}
	}

	for _, name := range slices.Sorted(maps.Keys(isJobByName)) {
		scopes := []string{name}
		if isJobByName[name] {
			scopes = append(scopes, identity.LaterScope)
		}
		key := driver.Key{Scope: identity.JoinScope(t.op.keySpace, slices.Concat(scopes, t.scopes)...), ID: identity.Shorten(t.key)}
		switch res, err := t.op.engine.Inspect(ctx, key); {
		case res.Found, errors.Is(err, driver.ErrCorrupt):
			return t.newError(ErrConfig, fmt.Errorf("nothing was forgotten, but the key has a record in the scope %q; "+
				"only if you meant that record, whose function can then run again, pass idem.WithScope(%[1]q) before any other scope", name))
		case err != nil:
			return t.operatorError(engine.StoreProblem(ctx, err))
		}
	}
	return nil
}

// functions reports, for the name of each wrapped function and handler, whether it handles jobs.
func (x *resolveHints) functions() (isJobByName map[string]bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	isJobByName = make(map[string]bool, len(x.byScope))
	for stored, f := range x.byScope {
		isJobByName[identity.SplitScopes(stored)[0]] = f.isJob
	}
	return isJobByName
}
