package idem

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// An earlier version of idem or of the program may have stored a request under another key, or with another fingerprint.
// A call meets all such cases here: followEarlierVersions chooses its record, and acceptEarlierVersions looks at a record
// that it has not written. The cases are
//
//   - the first format, in firstformat.go;
//   - [WithFormerKey], in formerkey.go;
//   - former fingerprints, and the merged scopes of [WithOuterScope], in this file.

// location says which record a call uses.
type location struct {
	key          driver.Key
	generation   int64  // see [engine.Call]
	withoutInput bool   // the call stores no input, because Resume does not look in that scope
	ownerSuffix  string // see nestedOwnerSuffix
}

// followEarlierVersions returns the record of a call. It has the present key, unless an earlier version has stored the
// request under another one.
func (c *call) followEarlierVersions(ctx context.Context, present driver.Key, r *request) (location, error) {
	record, found, err := c.followFirstFormat(ctx, present, r)
	if err != nil && !c.settings.FailOpen {
		return location{}, err
	}
	if found { // if the record expires now, its generation changes, and duplicates use the present key
		return location{key: record.Key, generation: record.Generation, withoutInput: true}, nil
	}

	key, err := c.followFormerKeys(ctx, present, r)
	if err != nil && (!c.settings.FailOpen || !errors.Is(err, ErrStore)) {
		return location{}, err
	}
	if key == present && r.inherited != (span{}) {
		return location{key: key, ownerSuffix: nestedOwnerSuffix}, nil
	}
	return location{key: key}, nil
}

// followEarlierVersions makes the record under which an earlier version has stored the request the target, if there is
// one.
func (t *target) followEarlierVersions(ctx context.Context, r *request) error {
	present := t.stored
	if err := t.followFirstFormat(ctx, r); err != nil || t.stored != present {
		return err
	}
	return t.followFormerKey(ctx, r)
}

// acceptEarlierVersions gets the answer of the engine to a call whose function has not run. It returns that answer, unless
// the record has a former fingerprint of the request, or only says that a request has moved.
func (c *call) acceptEarlierVersions(ctx context.Context, e *engine.Engine, asked *engine.Call, a engine.Answer) (_ engine.Answer, err error) {
	if isMergedMark(a.Record.Outcome, a.Record.Owner) {
		if err := c.removeMergedMark(ctx, asked.Key, a.Record.Fence); err != nil {
			return engine.Answer{}, err
		}
		if a, err = e.Execute(ctx, asked); err != nil || a.Ran {
			return a, err
		}
	}
	if !driver.SameFingerprint(a.Record.Fingerprint, asked.Fingerprint) {
		if a, err = c.useFormerFingerprint(ctx, e, asked, a); err != nil || a.Ran {
			return a, err
		}
	}
	if driver.SameFingerprint(a.Record.Fingerprint, asked.Fingerprint) && bytes.Equal(a.Record.Outcome, movedOutcome) {
		a.Recorded = false
		return a, c.moved(ctx)
	}
	return a, nil
}

// useFormerFingerprint gets an answer whose record has another fingerprint. If that is a former one of the request, it
// puts it into asked and asks again, so the engine and the drivers compare only one.
func (c *call) useFormerFingerprint(ctx context.Context, e *engine.Engine, asked *engine.Call, a engine.Answer) (engine.Answer, error) {
	same, err := c.former.contain(a.Record.Fingerprint, c.op.fingerprintKey)
	if err != nil {
		return engine.Answer{}, c.fail(ErrConfig, err)
	}
	if !same {
		return a, nil
	}

	current := asked.Fingerprint
	asked.Fingerprint = a.Record.Fingerprint
	if a.Record.Decision == driver.DecisionCompleted {
		return a, nil
	}
	a, err = e.Execute(ctx, asked)
	if err != nil || a.Ran || !bytes.Equal(a.Record.Fingerprint, current) {
		return a, err
	}

	// The record was removed, and a duplicate has made a new one.
	asked.Fingerprint = current
	return e.Execute(ctx, asked)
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
func (r *request) mergedAddress(key string) (identity.Address, bool) {
	if r.inherited.to-r.inherited.from < 2 {
		return identity.Address{}, false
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

	addresses := []identity.Address{merged}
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

// address returns the key with the scopes of the request.
func (r *request) address(key string) identity.Address {
	return identity.Address{Key: key, Scopes: scopesIn(r.scope)}
}

// keyAt returns the stored form of an address.
func (op *Operation) keyAt(address identity.Address) driver.Key {
	return driver.Key{Scope: identity.JoinScope(op.space, address.Scopes...), ID: identity.Shorten(address.Key)}
}

// inspectKey reads the record of a key at which the call may have to run.
func (c *call) inspectKey(ctx context.Context, key driver.Key) (driver.InspectResult, error) {
	res, err := c.op.engine.Inspect(ctx, key)
	if err != nil {
		return driver.InspectResult{}, c.Error(engine.StoreProblem(ctx, err))
	}
	return res, nil
}
