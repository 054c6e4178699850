package idem

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/firstformat"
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
// Equal scopes are all inherited, because a team and a user may have the same ID. But if a call around
// this one begins with all scopes of the calls around it, as if it had this option, they count once.
//
// The call returns [ErrConfig] if no call around it has such a scope. A [Resumable] function refuses
// the option: make the principal a part of its key instead; see [JoinKey]. Adding the option changes
// the stored key; see [WithFormerKey]. Default: a nested call inherits nothing, so all principals
// share its keys. idem then reports [NoticeHazard], and [Strict] refuses the call; see [WithUniqueKeys].
func WithOuterScope() ExecuteOption { return outerScopeOption{} }

// WithUniqueKeys declares that two principals never use the same key for different requests, for example because
// the key is the ID of a row in your database. A nested call then needs no scope: it is not reported with
// [NoticeHazard], and [Strict] accepts it. The option changes no stored key. Do not use it for keys that clients
// choose: a client that sends the key of another one gets the other's outcome.
//
// Default: a nested call without a scope counts as unique if its key is a UUID, or has a scope of the calls around it
// as one of its parts; see [JoinKey].
func WithUniqueKeys() Option {
	return settingOption(func(s *settings, _ *Operation) error { s.uniqueKeys = true; return nil })
}

var errNoOuterScope = errors.New("WithOuterScope: no call around this one has a principal or a scope: " +
	"pass on the context that the handler got, or name the principal with WithScope")

// span is a range of the scopes of a call.
type span struct{ from, to int }

// inherit adds the scopes of the calls around the request.
func (r *request) inherit(scopes []string, op *Operation) {
	r.orphaned = len(scopes) == 0
	r.inherited.from = len(scopesIn(r.scope))
	r.inherited.to = r.inherited.from + len(scopes)
	for _, scope := range scopes {
		r.scope = identity.AppendPart(cmp.Or(r.scope, op.nestedScope), scope)
	}
}

// outerScopes returns the scopes that identify the caller in all runs that ctx belongs to, outermost
// first.
func outerScopes(ctx context.Context) []string {
	scopes, _ := collectScopes(ctx)
	return scopes
}

// collectScopes is outerScopes. A call that begins with all scopes of the calls around it has inherited them by hand.
// repeating reports whether each call so far has done so. After a call that has not, equal scopes are kept: otherwise
// (1), (2), (1, 2) and (1), (1), (1, 2) would meet.
func collectScopes(ctx context.Context) (scopes []string, repeating bool) {
	run := engine.FromContext(ctx)
	if run == nil {
		return nil, true
	}
	scopes, repeating = collectScopes(run.Parent)

	c := callOf(run)
	own := c.callerScopes()
	switch {
	case c.inherited != span{}:
		names := len(scopesIn(c.scope)) - len(own)
		own = slices.Delete(own, max(c.inherited.from-names, 0), c.inherited.to-names)
	case len(own) == 0:
	case repeating && len(own) >= len(scopes) && slices.Equal(own[:len(scopes)], scopes):
		own = own[len(scopes):]
	default:
		repeating = false
	}
	return append(scopes, own...), repeating
}

// Earlier releases inherited only the first of equal scopes. So callers with the scopes 1, 1, 2 and 1, 2, 1 shared the
// merged key with the scopes 1, 2. For them it is a former key, but it is still the present key of a caller with the
// scopes 1, 2. Two owners keep these callers out of each other's way.
const (
	// mergedOwner is the owner of the claim that marks a merged key as moved. The mark only keeps earlier releases away: a
	// call whose present key it is removes the mark.
	mergedOwner = "idem.WithOuterScope"

	// nestedOwnerSuffix ends the owner of a call with [WithOuterScope] that runs under its present key. So its record is
	// not that of a caller whose scopes were merged.
	nestedOwnerSuffix = " (idem.WithOuterScope)"
)

// mergedAddress returns the address that earlier releases used for the request, or false if that is the present one.
func (r *request) mergedAddress(key string) (firstformat.Address, bool) {
	if r.inherited.to-r.inherited.from < 2 {
		return firstformat.Address{}, false
	}

	address := r.address(key)
	inherited := address.Scopes[r.inherited.from:r.inherited.to]
	var distinct []string
	for _, scope := range inherited {
		if !slices.Contains(distinct, scope) {
			distinct = append(distinct, scope)
		}
	}
	address.Scopes = slices.Concat(address.Scopes[:r.inherited.from], distinct, address.Scopes[r.inherited.to:])
	return address, len(distinct) < len(inherited)
}

const mergedScopesText = "WithOuterScope inherits equal scopes, and the driver is not a driver.Inspector, so they count only once, " +
	"and callers with the scopes 1, 1, 2 and 1, 2, 1 get each other's outcome: give each kind of ID a prefix, such as \"team-1\""

// followMergedKey returns the key under which a call with [WithOuterScope] runs; see [call.followFormerKeys].
func (c *call) followMergedKey(ctx context.Context, present driver.Key, r *request) (driver.Key, error) {
	merged, differs := r.mergedAddress(c.key)
	if !differs {
		return present, nil
	}
	if _, ok := driver.As[driver.Inspector](c.op.driver); !ok {
		c.reportOnce(ctx, engine.NoticeHazard, mergedScopesText)
		return c.op.keyAt(merged), nil
	}

	addresses := []firstformat.Address{merged}
	for _, f := range c.settings.formerKeys {
		former, err := f.addressOf(merged)
		if err != nil {
			return present, c.fail(ErrConfig, err)
		}
		addresses = append(addresses, former)
	}
	for _, address := range addresses {
		place := formerPlace{key: c.op.keyAt(address), sharing: mergedScopes}
		if key, err := c.followFormerKey(ctx, place, present, r); err != nil || key != present {
			return key, err
		}
	}
	return present, nil
}

// isMergedMark reports whether a record only says that a caller whose scopes were merged has moved.
func isMergedMark(outcome []byte, owner string) bool {
	return owner == mergedOwner && bytes.Equal(outcome, movedOutcome)
}

// removeMergedMark frees the key of a call, whose record is such a mark. It leaves the record alone if it has changed.
func (c *call) removeMergedMark(ctx context.Context, key driver.Key, fence int64) error {
	if c.op.guarantee != ExactlyOnce { // the claim would wait for the transaction
		ctx = driver.HideTransactions(ctx)
	}
	defer c.op.engine.Forget(key)
	_, err := engine.Resolve(ctx, c.op.driver, driver.ResolveParams{Key: key, Fence: fence, Action: driver.ResolveForget, Format: engine.RecordFormat})
	if err != nil {
		return c.Error(engine.StoreProblem(ctx, err))
	}
	return nil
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
	"get each other's outcome: if the key is unique across all of them, pass idem.WithUniqueKeys(); otherwise make the principal " +
	"a part of the key with idem.JoinKey, or except for Resumable and Later, pass idem.WithOuterScope()"

// checkSharedKey reports a nested call whose key does not depend on the principal of the calls
// around it. Under [Strict], it also returns an error.
func (c *call) checkSharedKey(ctx context.Context) error {
	if c.settings.uniqueKeys {
		return nil
	}
	outer := outerScopes(ctx)
	if len(outer) == 0 || len(c.callerScopes()) > 0 || identity.IsUUID(c.key) {
		return nil
	}
	parts, _ := identity.SplitParts(c.key)
	if slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(outer, part) }) {
		return nil
	}

	return c.refuseIfStrict(ctx, sharedKeyText)
}
