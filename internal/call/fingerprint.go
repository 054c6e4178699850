package call

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/coding"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// fingerprintToStore returns the form of r's fingerprint that a new record under key receives.
func (c *Call) fingerprintToStore(ctx context.Context, r *Request, key driver.Key) ([]byte, error) {
	switch {
	case c.needsSlowHash(r):
		return c.slowFingerprint(ctx, r.fingerprint, key)
	case c.Config.HasNewFingerprint:
		return identity.InNewForm(r.fingerprint), nil
	}
	return r.fingerprint, nil
}

// needsSlowHash reports whether r's ordinary fingerprint would let a reader of the store check guesses
// about a password.
func (c *Call) needsSlowHash(r *Request) bool {
	hasPassword := (r.hasPassword || c.Config.HasPassword) && len(r.fingerprint) > 0
	// idemtest saves fingerprints to compare versions, and its simulations make thousands of calls.
	return hasPassword && c.Op.Secrets.FingerprintKey() == nil && !c.Op.Caps.Ephemeral && !c.Op.Engine.IsSimulated()
}

// slowFingerprint waits for a turn at the slow hash. It never refuses a call that continues other
// work, because an outer function may already have had an effect.
func (c *Call) slowFingerprint(ctx context.Context, fingerprint []byte, key driver.Key) ([]byte, error) {
	patience := identity.MaxWaitForNewRecord
	if engine.ContinuesOtherWork(ctx) {
		patience = math.MaxInt64
	}
	slow, err := identity.Slow(ctx, fingerprint, key, patience)
	if err == nil {
		return slow, nil
	}

	if errors.Is(err, identity.ErrNoTurn) {
		err = errs.Wrapf(engine.ErrOverloaded, "%w; "+core.SlowHashHint, err)
		c.Op.WarnOfSlowHashes(ctx)
	}
	return nil, c.PublicError(&engine.Problem{Reason: engine.StoreFailed, Err: err, RetryAfter: time.Second})
}

// CheckFingerprintSeesAll refuses a request that could differ from another without changing its
// fingerprint. Comparing more instead would change stored fingerprints, so processes that run an
// earlier release would reject this one's retries.
func CheckFingerprintSeesAll(op *core.Operation, unseen []identity.UnseenPart) error {
	for _, part := range unseen {
		if part.IsSet && !op.Format.Unchecked[part.In] {
			return fmt.Errorf("a different request could receive this one's result, because %s; "+
				"if that data doesn't matter, you can instead %s, which keeps your fingerprints", part.Text, coding.AcceptLossHint(part.In))
		}
	}
	return nil
}

// withoutUncheckedFields returns the fingerprint's notices, except those about unchecked types.
func withoutUncheckedFields(op *core.Operation, found identity.Fingerprints) []string {
	for _, part := range found.Unseen {
		if op.Format.Unchecked[part.In] {
			found.Ignored = slices.DeleteFunc(found.Ignored, func(text string) bool { return text == part.Text })
		}
	}
	return found.Ignored
}
