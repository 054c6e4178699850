package apitest_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

type payoutRequest struct {
	ID, Payee string
	Cents     int
}

// wrapPayout returns a function that adds a fee to its input, and pays the total in a step.
func wrapPayout(op *idem.Operation, c *charge, opts ...idem.WrapOption) (func(context.Context, *payoutRequest) (receipt, error), error) {
	return idem.Wrap(op, "payout", idem.KeyOf(func(r *payoutRequest) string { return r.ID }), func(ctx context.Context, r *payoutRequest) (receipt, error) {
		r.Cents++
		return idem.Step(ctx, "pay", c.run)
	}, opts...)
}

func wholePayout(r *payoutRequest) idem.ExecuteOption { return idem.WithFingerprint(r) }

func TestFormerInputFingerprintAcceptsOnlyAnUnchangedRetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		former     func(*payoutRequest) idem.ExecuteOption
		cents      int
		wantReplay bool
	}{
		"the same request":      {wholePayout, 500, true},
		"another amount":        {wholePayout, 499, false},
		"no former fingerprint": {func(*payoutRequest) idem.ExecuteOption { return nil }, 500, false},
		"a panic":               {func(*payoutRequest) idem.ExecuteOption { panic("bug") }, 500, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := newOperation(t, idem.AtLeastOnce, idem.WithFingerprintKey([]byte("sixteen or more bytes")))
			var bank charge
			before, err := wrapPayout(op, &bank, idem.WithInputFingerprint())
			testenv.Must(t, err)
			after, err := wrapPayout(op, &bank, idem.WithInputFingerprint("Payee", "Cents"), idem.WithFormerInputFingerprint(c.former))
			testenv.Must(t, err)

			first, err := before(t.Context(), &payoutRequest{"old", "ann", 500})
			testenv.Must(t, err)
			retried, err := after(t.Context(), &payoutRequest{"old", "ann", c.cents})
			if replayed := err == nil && retried == first; replayed != c.wantReplay || bank.runs.Load() != 1 {
				t.Errorf("got %v, %v after %d payments; want one payment, and a replay: %v", retried, err, bank.runs.Load(), c.wantReplay)
			}
			testenv.Must(t, testenv.ErrorOf(after(t.Context(), &payoutRequest{"new", "ann", 500})))
		})
	}
}

func TestWrapRefusesAFormerInputFingerprintThatCannotWork(t *testing.T) {
	t.Parallel()
	for want, opts := range map[string][]idem.WrapOption{
		"requires WithInputFingerprint": {idem.WithFormerInputFingerprint(wholePayout)},
		"must not be nil":               {idem.WithInputFingerprint(), idem.WithFormerInputFingerprint[*payoutRequest](nil)},
		"takes string":                  {idem.WithInputFingerprint(), idem.WithFormerInputFingerprint(func(string) idem.ExecuteOption { return nil })},
	} {
		_, err := wrapPayout(newOperation(t, idem.AtLeastOnce), new(charge), opts...)
		wantError(t, err, idem.ErrConfig)
		testenv.WantMessage(t, err, want)
	}
}
