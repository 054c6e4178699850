package idem

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
)

// WithFormerKey says under which key and scopes an earlier version of the program stored a request.
// Use it when a deployment changes them: when [Execute] becomes [Wrap], when a function or a kind of
// job is renamed, or when a principal is added. Without it, the old requests run again.
//
// former gets the present key and scopes of a call, outermost first. The first scope of a wrapped
// function is its name, and that of a request is its route or method. former returns what the
// earlier version used, or its arguments if nothing has changed. For a [Resumable] function, the
// scopes that it returns must not depend on the key. It may be called concurrently.
//
// A request that has a record under its former key stays there: it keeps its outcome, its steps and
// its [Attempt.DownstreamKey], and [Operation.Resume] finishes it. Every other request runs under its
// present key, and first marks the former key as moved. The earlier version rejects a marked key, so
// both versions can run at the same time. A call makes one more request to the store, and a first
// call four. Remove the option when the earlier version has stopped and its records have expired.
//
// If the former scopes lack a principal or a scope of the call, the former record may be another
// caller's. The call then needs a fingerprint, and uses that record only if it has the same one. Two
// callers that send the same key with the same request still share it. If the former key contains
// the principal instead, take that from the scopes that former gets: idem may call former with another
// principal, to see whether the key depends on it.
//
// After a second change, pass the option once for each earlier version. Each function gets the
// present key and scopes.
//
// The driver must be a [driver.Inspector]. Default: requests have no former key.
//
// # Rare cases
//
// A call needs no fingerprint if its former key contains the principal. idem recognises a key that
// consists only of the principal, the key and separators, or that changes with the principal which
// former gets. If it cannot confirm that, and the former key has a record, a call without a
// fingerprint returns [ErrConfig]. The check is not exact: it does not find the principal in a code
// that former looks up, such as "ACME-" for tenant 7, and for tenant 1 and the key "1001" it
// accepts "1001-1", even if that 1 is the number of a try. So pass a fingerprint if you can.
func WithFormerKey(former func(key string, scopes []string) (formerKey string, formerScopes []string)) Option {
	return settingOption(func(s *settings, op *Operation) error {
		if _, ok := driver.As[driver.Inspector](op.driver); !ok {
			return errors.New("WithFormerKey needs a driver that implements driver.Inspector: use another driver")
		}
		s.formerKeys = append(slices.Clip(s.formerKeys), former)
		return errIfNil("WithFormerKey", former == nil)
	})
}

// formerKeyFunc is the argument of [WithFormerKey].
type formerKeyFunc func(key string, scopes []string) (string, []string)

// formerAddress returns the former address of a request.
func (f formerKeyFunc) formerAddress(present identity.Address) (former identity.Address, err error) {
	err = outcome.Guard(func() error {
		former.Key, former.Scopes = f(present.Key, slices.Clone(present.Scopes))
		if identity.Blank(former.Key) || slices.Contains(former.Scopes, "") {
			return errors.New("its function has returned a blank key or an empty scope: return the arguments if the request had no other key")
		}
		return nil
	})
	if err != nil {
		return former, fmt.Errorf("WithFormerKey: %w", err)
	}
	former.Key = strings.Clone(former.Key)
	return former, nil
}

// movedMarkerOutcome is stored under the former key of a request that runs under its present key. Its bytes must never change. It
// is not a valid envelope, so earlier versions of idem return [ErrUnreadable] for it.
var movedMarkerOutcome = []byte("moved to another key")

// movedMarkerOwner is the owner of the claim that stores movedMarkerOutcome.
const movedMarkerOwner = "idem.WithFormerKey"

// movedKeyError returns the error for a call whose key a later version of the program has marked as moved.
func (c *call) movedKeyError(ctx context.Context) error {
	const text = "another version of the program keeps this request under another key (see WithFormerKey), and only that version can answer it"
	c.reportOnce(ctx, engine.NoticeHazard, text)
	e := c.inProgressError(&driver.ClaimResult{})
	e.Detail = text
	return e
}

// formerKeyLocation is where an earlier version of the program, or of idem, may have stored a request.
type formerKeyLocation struct {
	key       driver.Key
	isolation formerKeyIsolation
}

func (c *call) locateFormerKey(f formerKeyFunc, r *requestIdentity) (formerKeyLocation, error) {
	present := r.address(c.key)
	former, err := f.formerAddress(present)
	if err != nil {
		return formerKeyLocation{}, c.newError(ErrConfig, err)
	}
	return formerKeyLocation{key: c.op.storedKeyFor(former), isolation: f.isolationOf(present, former, len(c.callerScopes()))}, nil
}

// chooseKeyAcrossVersions returns the key under which the call runs: a former key that has a record, or else the present key. In
// the second case it has marked the former keys as moved, so no earlier version of the program can run the request any more.
func (c *call) chooseKeyAcrossVersions(ctx context.Context, present driver.Key, r *requestIdentity) (driver.Key, error) {
	for _, f := range c.settings.formerKeys {
		former, err := c.locateFormerKey(f, r)
		if err != nil {
			return present, err
		}
		if key, err := c.chooseFormerOrPresentKey(ctx, former, present, r); err != nil || key != present {
			return key, err
		}
	}
	return c.chooseMergedOrPresentKey(ctx, present, r)
}

var (
	errSharedFormerKey = errors.New("WithFormerKey: the former key was shared by all callers, so the call needs a fingerprint: add WithFingerprint")

	errMaybeSharedFormerKey = errors.New("WithFormerKey: the former key has a record, which may be another caller's: add WithFingerprint, " +
		"or if the former key contains the principal, take that from the scopes that the function gets")
)

// chooseFormerOrPresentKey is chooseKeyAcrossVersions for one earlier version.
func (c *call) chooseFormerOrPresentKey(ctx context.Context, former formerKeyLocation, present driver.Key, r *requestIdentity) (driver.Key, error) {
	if former.key == present {
		return present, nil
	}
	if former.isolation == sharedByCallers && len(r.fingerprint) == 0 {
		return present, c.newError(ErrConfig, errSharedFormerKey)
	}
	own, err := c.inspectKey(ctx, present)
	if err != nil || own.Found && !isMergedKeyMarker(own.Record.Outcome, own.Record.Owner) {
		return present, err
	}

	owner := movedMarkerOwner
	if former.isolation == sharedByMergedScopes {
		owner = mergedKeyMarkerOwner
	}
	for range 2 { // read again if an earlier version has claimed the key before it was marked
		seen, err := c.inspectKey(ctx, former.key)
		switch {
		case err != nil, bytes.Equal(seen.Record.Outcome, movedMarkerOutcome):
			return present, err
		case formerKeyWasUsed(&seen):
			return c.chooseKeyByFingerprint(present, former, &seen.Record, r.fingerprint)
		}
		if marked, err := c.markFormerKeyMoved(ctx, former.key, owner, seen.Record.Attempt); marked || err != nil {
			return present, err
		}
	}
	return present, c.inProgressError(&driver.ClaimResult{})
}

// formerKeyWasUsed reports whether a function may have run under a former key.
func formerKeyWasUsed(seen *driver.InspectResult) bool {
	record := &seen.Record
	switch {
	case !seen.Found, bytes.Equal(record.Outcome, movedMarkerOutcome):
		return false
	case record.State == driver.StateReleased:
		return record.Attempt > 0 || record.Unfinished
	}
	return record.Owner != movedMarkerOwner && record.Owner != mergedKeyMarkerOwner || record.Attempt > 1
}

// chooseKeyByFingerprint returns the former key, unless its record belongs to another caller. fingerprint is that of the call.
func (c *call) chooseKeyByFingerprint(present driver.Key, former formerKeyLocation, record *driver.Record, fingerprint []byte) (driver.Key, error) {
	stored := record.Fingerprint
	switch {
	case former.isolation == sharedByMergedScopes && strings.HasSuffix(record.Owner, outerScopeOwnerSuffix):
		return present, nil
	case former.isolation == isolatedByCaller, len(fingerprint) > 0 && bytes.Equal(stored, fingerprint):
		return former.key, nil
	case former.isolation == maybeSharedByCallers && len(fingerprint) == 0:
		return present, c.newError(ErrConfig, errMaybeSharedFormerKey)
	case driver.SameFingerprint(stored, fingerprint): // the fingerprints cannot be compared
		e := c.newError(ErrOutcomeUnknown, nil)
		e.Final = true
		e.Detail = "the record of the former key has no fingerprint that tells whose request it is: look at it, and forget it if it is another caller's"
		if former.isolation == sharedByMergedScopes {
			e.Detail = "an earlier release of idem has inherited equal scopes only once, and " + e.Detail
		}
		return present, e
	}

	same, err := c.formerFingerprints.contains(stored, c.op.fingerprintKey)
	switch {
	case err != nil:
		return present, c.newError(ErrConfig, err)
	case same:
		return former.key, nil
	}
	return present, nil
}

// markFormerKeyMoved stores movedMarkerOutcome under a former key whose record was seen with the given number of
// attempts. marked is false if an earlier version of the program has used the key since then.
func (c *call) markFormerKeyMoved(ctx context.Context, key driver.Key, owner string, attempts int) (marked bool, err error) {
	s := *c.settings
	s.Policy = engine.PolicyRelease
	s.FailOpen = false
	s.Reconcile = false
	s.Retention = s.HalfDoneRetention()
	s.Tombstone = 0
	s.observer = Observer{}

	t := task[struct{}]{fn: func(ctx context.Context) (struct{}, error) {
		engine.MarkTransactionUsed(ctx)
		if engine.FromContext(ctx).Attempt > attempts+1 {
			return struct{}{}, errFormerKeyUsed
		}
		return struct{}{}, nil
	}}
	t.op, t.key, t.settings = c.op, c.key, &s

	// stepEngine is AtLeastOnce, so a crash while the marker is written does not leave an unknown outcome.
	e := c.op.stepEngine
	if c.op.guarantee == ExactlyOnce || !c.op.caps.Guarantees.Has(AtLeastOnce) {
		e = c.op.engine
	}
	if err := e.CheckNesting(ctx, key); err != nil {
		return false, c.newError(ErrConfig, err)
	}
	a, err := e.Execute(ctx, &engine.Call{Key: key, Owner: owner, Settings: &s.Settings, Task: movedMarkerTask{&t}})
	switch {
	case errors.Is(err, errFormerKeyUsed):
		return false, nil
	case err != nil:
		return false, err
	case a.Ran && !a.Recorded && c.op.guarantee != ExactlyOnce: // a joined transaction stores the marker when its caller commits
		return false, c.newError(ErrStore, errors.New("the former key could not be marked as moved"))
	}
	return a.Ran || bytes.Equal(a.Record.Outcome, movedMarkerOutcome), nil
}

var errFormerKeyUsed = errors.New("an earlier version of the program has used the former key")

// movedMarkerTask is the [engine.Task] that stores movedMarkerOutcome.
type movedMarkerTask struct{ *task[struct{}] }

// Run implements [engine.Task].
func (t movedMarkerTask) Run(ctx context.Context) error {
	_, err := t.fn(ctx)
	return err
}

// Encode implements [engine.Task].
func (movedMarkerTask) Encode(driver.Key, error, bool) []byte { return movedMarkerOutcome }

// Judge implements [engine.Task].
func (movedMarkerTask) Judge(context.Context, error) engine.Verdict { return engine.NotPermanent }

// switchToFormerKey points t at the record of the former key, if the request runs under that key. It ignores a former key that
// callers have shared, because t has no fingerprint to compare.
func (t *targetRecord) switchToFormerKey(ctx context.Context, r *requestIdentity) error {
	c := call{op: t.op, settings: t.settings, key: t.key, scope: r.scope}
	if wrapped := t.funcInfo.opWithOptions; wrapped != nil {
		c.settings = &wrapped.defaults
	}
	if len(c.settings.formerKeys) == 0 {
		return nil
	}
	if own, err := c.inspectKey(ctx, t.storedKey); err != nil || own.Found {
		return err
	}

	for _, f := range c.settings.formerKeys {
		former, err := c.locateFormerKey(f, r)
		if err != nil {
			return err
		}
		if former.isolation != isolatedByCaller {
			continue
		}
		seen, err := c.inspectKey(ctx, former.key)
		if err != nil {
			return err
		}
		if formerKeyWasUsed(&seen) {
			t.storedKey = former.key
			break
		}
	}
	return nil
}

// formerKeysOf returns the stored forms of the former keys of a call.
func (w *wrappedFunc[In, Out]) formerKeysOf(key string) (keys []driver.Key, _ error) {
	for _, former := range w.op.defaults.formerKeys {
		address, err := former.formerAddress(identity.Address{Key: key, Scopes: w.scopes})
		if err != nil {
			return nil, err
		}
		keys = append(keys, w.op.storedKeyFor(address))
	}
	return keys, nil
}

// formerKeyIsolation says whether a former key separates the same callers as the present key.
type formerKeyIsolation uint8

const (
	isolatedByCaller     formerKeyIsolation = iota // each caller had a separate former key
	maybeSharedByCallers                           // the key contains the text of each caller scope, perhaps by chance
	sharedByCallers                                // the key lacks a scope of the caller
	sharedByMergedScopes                           // the key has only one of several equal scopes; see [requestIdentity.legacyMergedScopesAddress]
)

// isolationOf returns the isolation of the former address that f has returned for present. The last callerScopes scopes of present
// identify the caller.
func (f formerKeyFunc) isolationOf(present, former identity.Address, callerScopes int) formerKeyIsolation {
	var inKey []int // the indexes of the scopes that are not among the former ones
	unmatched := slices.Clone(former.Scopes)
	for i := len(present.Scopes) - callerScopes; i < len(present.Scopes); i++ {
		scope := present.Scopes[i]
		switch at := slices.Index(unmatched, scope); {
		case at >= 0:
			unmatched = slices.Delete(unmatched, at, at+1)
		case former.Key != present.Key && strings.Contains(former.Key, scope), slices.Contains(former.Scopes, scope):
			inKey = append(inKey, i)
		default:
			return sharedByCallers
		}
	}

	if len(inKey) == 0 || isKeyJoinedWithScopes(former.Key, present, inKey) {
		return isolatedByCaller
	}
	for _, i := range inKey {
		if !f.keyDependsOnScope(present, former, i) {
			return maybeSharedByCallers
		}
	}
	return isolatedByCaller
}

// keyDependsOnScope reports whether f copies the scope with the index i into the former key. It calls f with a changed scope to
// find out.
func (f formerKeyFunc) keyDependsOnScope(present, former identity.Address, i int) bool {
	present.Scopes = slices.Clone(present.Scopes)
	present.Scopes[i] += "0"
	other, err := f.formerAddress(present)
	return err == nil && other.Key != former.Key && strings.Contains(other.Key, present.Scopes[i])
}

// isKeyJoinedWithScopes reports whether a former key consists of the present key, the scopes with the given indexes, and separators.
// A function that returns such a key may have taken the scopes from variables of the program.
func isKeyJoinedWithScopes(formerKey string, present identity.Address, indexes []int) bool {
	if parts, ok := identity.SplitParts(formerKey); ok {
		formerKey = strings.Join(parts, ":")
	}
	rest, ok := strings.CutSuffix(formerKey, present.Key)
	if !ok {
		rest, ok = strings.CutPrefix(formerKey, present.Key)
	}

	for _, i := range indexes {
		before, after, found := strings.Cut(rest, present.Scopes[i])
		rest = before + after
		ok = ok && found
	}
	return ok && rest != "" && !strings.ContainsFunc(rest, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
}
