package idem

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

const slowHashHint = "pass WithFingerprintKey, or set the gateway's fingerprintKeyEnv, which needs no slow hash and keeps your keys"

// needsSlowHash reports whether r's ordinary fingerprint would let a reader of the store check guesses
// about a password.
func (c *call) needsSlowHash(r *requestIdentity) bool {
	hasPassword := (r.hasPassword || c.settings.hasPassword) && len(r.fingerprint) > 0
	// idemtest saves fingerprints to compare versions, and its simulations make thousands of calls.
	return hasPassword && c.op.secrets.fingerprintKey() == nil && !c.op.caps.Ephemeral && !c.op.engine.IsSimulated()
}

// slowFingerprint waits for a turn at the slow hash. It never refuses a call that continues other
// work, because an outer function may already have had an effect.
func (c *call) slowFingerprint(ctx context.Context, fingerprint []byte, key driver.Key) ([]byte, error) {
	patience := identity.MaxWaitForNewRecord
	if engine.ContinuesOtherWork(ctx) {
		patience = math.MaxInt64
	}
	slow, err := identity.Slow(ctx, fingerprint, key, patience)
	if err == nil {
		return slow, nil
	}

	if errors.Is(err, identity.ErrNoTurn) {
		err = errs.Wrapf(ErrOverloaded, "%w; "+slowHashHint, err)
		c.op.warnOfSlowHashes(ctx)
	}
	return nil, c.publicError(&engine.Problem{Reason: engine.StoreFailed, Err: err, RetryAfter: time.Second})
}

// warnOfSlowHashes limits its rate, because refusals come in floods.
func (op *Operation) warnOfSlowHashes(ctx context.Context) {
	const secondsBetweenWarnings = 10
	now, last := time.Now().Unix(), op.secrets.warnedAt.Load()
	if now-last >= secondsBetweenWarnings && op.secrets.warnedAt.CompareAndSwap(last, now) {
		op.log().WarnContext(ctx, "idem: refusing calls because "+identity.ErrNoTurn.Error(), "operation", string(op.alias), "hint", slowHashHint)
	}
}
