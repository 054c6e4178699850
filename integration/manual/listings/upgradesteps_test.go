package listings_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// These tests show when a service can change its refund keys, or how it treats complaints about
// parameters.

const pastTheGuidesRetention = 31 * 24 * time.Hour

type refunder struct {
	payments *idem.Operation
	paid     int
}

func (r *refunder) refund(ctx context.Context, key string, cents int) error {
	return idem.Do(ctx, key, func(context.Context) error {
		r.paid += cents
		return nil
	}, idem.On(r.payments), idem.WithFingerprint(cents))
}

func TestNewRefundKeysNeedAPrefixThatOldKeysNeverHad(t *testing.T) {
	t.Parallel()
	for prefix, want := range map[string]int{"refund-": 100, "refund-id-": 200} {
		r := refunder{payments: operationOfFunctionGuide(t, stores.Memory(t))}
		testenv.Must(t, r.refund(t.Context(), "refund-7", 100)) // the old version refunds order 7
		testenv.Must(t, r.refund(t.Context(), prefix+"7", 100)) // the new version pays refund 7
		if r.paid != want {
			t.Errorf("the prefix %q refunded %d cents, want %d", prefix, r.paid, want)
		}
	}
}

func TestDroppedRefundThatIsGrantedAgainPaysTwiceUnlessItsRetriesStop(t *testing.T) {
	t.Parallel()
	for retried, want := range map[bool]int{false: 300, true: 500} {
		synctest.Test(t, func(t *testing.T) {
			r := refunder{payments: operationOfFunctionGuide(t, stores.Memory(t))}
			testenv.Must(t, r.refund(t.Context(), "refund-order-7", 100))
			wantError(t, r.refund(t.Context(), "refund-order-7", 200), idem.ErrMismatch)
			testenv.Must(t, r.refund(t.Context(), "refund-id-3", 200))

			time.Sleep(pastTheGuidesRetention)
			if retried {
				testenv.Must(t, r.refund(t.Context(), "refund-order-7", 200))
			}
			if r.paid != want {
				t.Errorf("with retried = %t, %d cents were refunded, want %d", retried, r.paid, want)
			}
		})
	}
}

func TestComplaintThatAnOldProcessStoresIsFinalUntilARetryChargesAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		payments, provider := operationOfFunctionGuide(t, stores.Memory(t)), new(forgetful.Provider)
		pay := func(charge func(context.Context) (string, error)) error {
			return testenv.ErrorOf(idem.Execute(t.Context(), "charge-order-8", charge, idem.On(payments)))
		}
		complaint := errors.New("invalid_amount")
		inOldProcess := func(context.Context) (string, error) { return "", idem.Permanent(complaint) }

		wantError(t, pay(chargeWithStepKey(provider)), forgetful.ErrTimeout)
		wantError(t, pay(inOldProcess), complaint)
		var stored *idem.ReplayedError
		if err := pay(chargeWithStepKey(provider)); !errors.As(err, &stored) {
			t.Errorf("the new process returned %v, want the stored complaint", err)
		}
		provider.WantCharges(t, 1)

		time.Sleep(pastTheGuidesRetention)
		testenv.Must(t, pay(chargeWithStepKey(provider)))
		provider.WantCharges(t, 2)
	})
}
