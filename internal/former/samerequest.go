package former

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// MatchesFingerprint reports whether a stored fingerprint belongs to the request with the fingerprints
// own and earlier. If not, pass its error to [FailedComparisonError].
func MatchesFingerprint(ctx context.Context, r *core.Reporter, stored, own []byte, earlier *Fingerprints) (same bool, err error) {
	switch {
	case identity.HasOtherSecret(stored, own):
		_, same, err = compareUnderSecretOf(ctx, r.Op, stored, earlier)
		return same, err
	case driver.SameFingerprint(stored, own):
		return true, nil
	}
	return earlier.Contains(ctx, stored, r.Op.Secrets.FingerprintKey())
}

// FailedComparisonError returns the error for a request that isn't known to be the stored one. cause
// may be nil.
func FailedComparisonError(r *core.Reporter, cause error) error {
	// A comparison that was interrupted, or lacked a secret, says nothing about whether the requests differ.
	if interrupted, ok := cause.(*engine.Problem); ok { //nolint:errorlint // a wrapped problem belongs to another call
		return r.Error(interrupted)
	}
	mismatch := r.MismatchError()
	mismatch.Err = cause
	return mismatch
}
