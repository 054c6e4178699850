package former

import (
	"cmp"
	"context"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// unlistedSecretProblem isn't a mismatch, which would tell an honest client to pay again under a new
// key.
func unlistedSecretProblem() error {
	return &engine.Problem{
		Reason: engine.Unreadable,
		Detail: "the key's record was fingerprinted with another secret, so it may belong to a different request; " +
			"add that secret to WithFingerprintKey, or to the gateway's fingerprintKeyEnv",
	}
}

// secretOf returns the secret that stored was computed with, which is nil if it had none.
func secretOf(op *core.Operation, stored []byte) (secret []byte, isListed bool) {
	if !identity.HasSecret(stored) {
		return nil, true
	}
	secrets := append([][]byte{op.Secrets.FingerprintKey()}, op.Secrets.FormerKeys()...)
	i := slices.IndexFunc(secrets, func(secret []byte) bool { return identity.IsOfSecret(stored, secret) })
	if i < 0 {
		return nil, false
	}
	return secrets[i], true
}

// LacksSecretOf reports whether stored can't be compared with current because its secret isn't listed.
func LacksSecretOf(op *core.Operation, stored, current []byte) bool {
	if !identity.HasOtherSecret(stored, current) {
		return false
	}
	_, isListed := secretOf(op, stored)
	return !isListed
}

// compareUnderSecretOf compares a request with a fingerprint for which [identity.HasOtherSecret] is
// true. own is the request's fingerprint under that other secret. The error is an [*engine.Problem].
func compareUnderSecretOf(ctx context.Context, op *core.Operation, stored []byte, f *Fingerprints) (own []byte, same bool, err error) {
	secret, isListed := secretOf(op, stored)
	if !isListed {
		return nil, false, unlistedSecretProblem()
	}
	found, err := f.Compute(secret)
	if err != nil {
		return nil, false, misuse(err)
	}

	underSecret := Fingerprints{Sources: f.Sources}
	underSecret.SetOwn(found)
	if same, err = underSecret.Contains(ctx, stored, secret); err != nil {
		return nil, false, comparisonProblem(err)
	}
	return found.Current, same, nil
}

// examineOtherSecret checks a record that the driver couldn't compare with the call. If it belongs to
// another request, the call takes a comparable fingerprint, so that the caller sees the mismatch.
func (r *Request) examineOtherSecret(ctx context.Context, call *engine.Execution, record *driver.ClaimResult) error {
	op := cmp.Or(r.FingerprintedBy, r.Op)
	if LacksSecretOf(op, record.Fingerprint, call.Fingerprint) {
		// Resume makes its call with the record's own input, so there's no other request to fear.
		if record.Decision != driver.DecisionCompleted || call.Resumed {
			return nil
		}
		return unlistedSecretProblem()
	}
	// A step or a resumed call has only a fingerprint, and no request to compute another from.
	if r.FormerFingerprints.Compute == nil {
		return nil
	}

	own, same, err := compareUnderSecretOf(ctx, op, record.Fingerprint, &r.FormerFingerprints)
	if err == nil && !same {
		call.Fingerprint = own
	}
	return err
}

// fingerprintAgainstTakeover keeps a different request from taking over an unfinished call after a
// rotation. A driver grants any claim whose fingerprint it can't compare, and then overwrites the
// record's, so this has to read the record first. If that belongs to another request, it returns a
// fingerprint that the driver can compare, and otherwise nil.
func (r *Request) fingerprintAgainstTakeover(ctx context.Context, key driver.Key) ([]byte, error) {
	op := r.Op
	// Under ExactlyOnce, a failed call leaves no record.
	if len(r.Fingerprint) == 0 || len(op.Secrets.FormerKeys()) == 0 || op.Guarantee == driver.ExactlyOnce {
		return nil, nil
	}
	read, err := r.inspect(ctx, key)
	if err != nil {
		return nil, err
	}

	stored := read.Record.Fingerprint
	// A fingerprint without a secret is left out, because a granted claim would store a fast hash.
	if read.Record.State == driver.StateCompleted || !identity.HasSecret(stored) || !identity.HasOtherSecret(stored, r.Fingerprint) {
		return nil, nil
	}
	own, same, err := compareUnderSecretOf(ctx, op, stored, &r.FormerFingerprints)
	if same {
		return nil, nil
	}
	return own, err
}
