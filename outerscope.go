package idem

import (
	"context"
	"errors"
	"slices"

	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

type outerScopeOption struct{}

func (outerScopeOption) wrapOption()    {}
func (outerScopeOption) executeOption() {}

// WithOuterScope puts the key of a nested call into the scopes of the calls around it. Those are the
// principal of a request that a middleware protects, and the arguments of [WithScope]. The names of
// routes, methods and wrapped functions are not inherited. So the option has the same effect as
// WithScope(principal), which is what [Operation.Inspect] needs to find the key.
//
// The call returns [ErrConfig] if no call around it has such a scope. A [Resumable] function refuses
// the option: make the principal a part of its key instead; see [JoinKey]. Adding the option changes
// the stored key; see [WithFormerKey]. Default: a nested call inherits nothing, so all principals
// share its keys; see [NoticeHazard].
func WithOuterScope() ExecuteOption { return outerScopeOption{} }

var errNoOuterScope = errors.New("WithOuterScope: no call around this one has a principal or a scope: " +
	"pass on the context that the handler got, or name the principal with WithScope")

// outerScopes returns the scopes that identify the caller in all runs that ctx belongs to, outermost
// first.
func outerScopes(ctx context.Context) []string {
	run := engine.FromContext(ctx)
	if run == nil {
		return nil
	}
	scopes := outerScopes(run.Parent)
	for _, scope := range callOf(run).callerScopes() {
		if !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}

// callerScopes returns the scopes of the call, without the name of its function or handler.
func (c *call) callerScopes() []string {
	scopes := scopesIn(c.scope)
	switch {
	case isLater(scopes):
		return scopes[2:]
	case c.settings.named && len(scopes) > 0:
		return scopes[1:]
	}
	return scopes
}

const sharedKeyText = "a call without a scope is made inside a call that has a principal or a scope, so principals that use the same key " +
	"get each other's outcome: unless the key is unique across all of them, pass idem.WithOuterScope(), " +
	"or for Resumable and Later, make the principal a part of the key with idem.JoinKey"

// reportSharedKey reports a nested call whose key does not depend on the principal of the calls
// around it.
func (c *call) reportSharedKey(ctx context.Context) {
	outer := outerScopes(ctx)
	if len(outer) == 0 || len(c.callerScopes()) > 0 || identity.IsUUID(c.key) {
		return
	}
	parts, _ := identity.SplitParts(c.key)
	if !slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(outer, part) }) {
		c.reportOnce(ctx, engine.NoticeHazard, sharedKeyText)
	}
}
