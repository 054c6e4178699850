package call

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/former"
)

// callerScopes returns the scopes that identify who is calling, such as a tenant. It leaves out the
// name of the wrapped function or route, which is the same for every caller.
func (c *Call) callerScopes() []string {
	return identity.CallerScopes(identity.SplitScopes(c.scope), c.Config.FirstScopeIsFuncName)
}

var errNoOuterScope = errors.New("WithOuterScope: no enclosing call has a principal or scope; " +
	"if the key is unique across principals, use WithUniqueKeys instead, which adds no scope; otherwise " +
	"pass the handler's context or use WithScope, either of which" + scopeChangesKeysText)

// scopeChangesKeysText ends a message that recommends a scope.
const scopeChangesKeysText = " lets earlier calls run again (see " +
	"https://github.com/idem-go/idem/blob/main/docs/how-to/deploy-a-change.md#if-the-deployment-adds-a-principal)"

// inheritScopes appends the enclosing calls' scopes. It remembers where they sit, so that a call
// nested further inside doesn't inherit them twice.
func (r *Request) inheritScopes(scopes []string, op *core.Operation) {
	r.LacksOuterScope = len(scopes) == 0
	r.inheritedScopes.From = len(identity.SplitScopes(r.Scope))
	r.inheritedScopes.To = r.inheritedScopes.From + len(scopes)
	for _, scope := range scopes {
		r.Scope = identity.AppendPart(cmp.Or(r.Scope, op.NestedScopePrefix), scope)
	}
}

// outerScopes returns the principals and scopes of all the calls around ctx, outermost first.
func outerScopes(ctx context.Context) []string {
	scopes, _ := collectOuterScopes(ctx)
	return scopes
}

// collectOuterScopes walks the enclosing runs for outerScopes. If a call's scopes begin with all
// the scopes around it, the program merely repeated them, so they count once. For example, a call
// with the scopes (1, 2) inside a call with the scope (1) yields (1, 2).
//
// repeating becomes false at the first call that passes scopes without repeating those around it,
// and calls further inside then keep all their scopes. Otherwise, three nested calls with the
// scopes (1), then (2), then (1, 2) would share their keys with three that have (1), then (1), then
// (1, 2).
func collectOuterScopes(ctx context.Context) (scopes []string, repeating bool) {
	run := engine.FromContext(ctx)
	if run == nil {
		return nil, true
	}
	repeating = true
	// Stop at a resumed run, whose keys must not depend on who happened to call ResumeOnce.
	if !run.Resumed {
		scopes, repeating = collectOuterScopes(run.Parent)
	}

	c := callOfRun(run)
	own := c.callerScopes()
	switch {
	case c.inheritedScopes != nil:
		names := len(identity.SplitScopes(c.scope)) - len(own)
		own = slices.Delete(own, max(c.inheritedScopes.From-names, 0), c.inheritedScopes.To-names)
	case len(own) == 0:
	case repeating && len(own) >= len(scopes) && slices.Equal(own[:len(scopes)], scopes):
		own = own[len(scopes):]
	default:
		repeating = false
	}
	return append(scopes, own...), repeating
}

// This file covers a call that's made inside another call's function. It must not share a key with
// another principal, and its outcome has to last as long as the outer function can run again.

const sharedKeyHazardText = "nested call has no scope, so principals can receive each other's outcomes; " +
	"if the key is unique across principals, pass WithUniqueKeys, which keeps your keys; otherwise use " +
	"WithOuterScope (JoinKey for a job), which lets earlier calls run again (see " +
	"https://github.com/idem-go/idem/blob/main/docs/how-to/protect-a-function.md#calls-inside-a-handler)"

// keylessScopeHazardText warns that a call with WithOuterScope inherited the placeholder scope of a
// message without a key. idem only reports such a call, because another scope would change its
// stored key and make a working consumer pay again.
const keylessScopeHazardText = `in a message without a key, WithOuterScope inherits the scope "` + identity.KeylessScope + `", ` +
	"so consumers share their keys, and the same message with a key runs again; use WithScope, which" + scopeChangesKeysText

func (c *Call) noteInheritedScopes(ctx context.Context, inherited former.ScopeRange) {
	if inherited == (former.ScopeRange{}) {
		return
	}
	c.inheritedScopes = &former.ScopeRange{From: inherited.From, To: inherited.To} // &inherited would allocate in every call
	if slices.Contains(c.callerScopes(), identity.KeylessScope) {
		c.ReportHazard(ctx, keylessScopeHazardText)
	}
}

// checkKeySharedByPrincipals catches nested calls that could leak one user's result to another. For
// example, if a per-user handler makes an unscoped call with the key "order-1", every user with an
// order 1 shares the same record.
func (c *Call) checkKeySharedByPrincipals(ctx context.Context) error {
	// A resumed call already has its record, so it's too late to object to its key.
	if c.isResumed() {
		return nil
	}
	hidden := scopesHiddenByRouter(ctx)
	if len(hidden) > 0 { // the calls inside this one need them too
		own := *c.Config
		own.HiddenScopes = hidden
		c.Config = &own
	}
	if c.Config.KeysAreGloballyUnique {
		return nil
	}
	outer := slices.DeleteFunc(append(outerScopes(ctx), hidden...), func(scope string) bool { return scope == identity.KeylessScope })
	if len(outer) == 0 || len(c.callerScopes()) > 0 || identity.IsUUID(c.Key) {
		return nil
	}
	// A key such as JoinKey(tenant, order) separates the principals as well as a scope does.
	parts, _ := identity.SplitParts(c.Key)
	if slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(outer, part) }) {
		return nil
	}

	if len(hidden) > 0 {
		return c.RefuseAsUnsafe(ctx, hiddenPrincipalHazardText)
	}
	return c.RefuseAsUnsafe(ctx, sharedKeyHazardText)
}
