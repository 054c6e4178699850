package idem

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/former"
)

// matchesFingerprint reports whether a stored fingerprint belongs to the request with the fingerprints
// own and earlier. If not, pass its error to [call.failedComparisonError].
func (c *call) matchesFingerprint(ctx context.Context, stored, own []byte, earlier *former.Fingerprints) (same bool, err error) {
	switch {
	case identity.HasOtherSecret(stored, own):
		_, same, err = c.op.former.CompareUnderSecretOf(ctx, stored, earlier)
		return same, err
	case driver.SameFingerprint(stored, own):
		return true, nil
	}
	return earlier.Contains(ctx, stored, c.op.secrets.fingerprintKey())
}

// failedComparisonError returns the error for a request that isn't known to be the stored one. cause
// may be nil.
func (c *call) failedComparisonError(cause error) error {
	// A comparison that was interrupted, or lacked a secret, says nothing about whether the requests differ.
	if interrupted, ok := cause.(*engine.Problem); ok { //nolint:errorlint // a wrapped problem belongs to another call
		return c.Error(interrupted)
	}
	mismatch := c.mismatchError()
	mismatch.Err = cause
	return mismatch
}
