package former_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var (
	oldSecret, newSecret = []byte("0123456789abcdef"), []byte("fedcba9876543210")

	beforeSecrets  = idem.WithWait(0)
	beforeRotation = idem.WithFingerprintKey(oldSecret)
	duringRotation = idem.WithFingerprintKey(oldSecret, newSecret)
	afterRotation  = idem.WithFingerprintKey(newSecret, oldSecret)
	afterDiscard   = idem.WithFingerprintKey(newSecret)

	errCannotShip = errors.New("the warehouse is down")
)

// rotatingShop runs one order's saga in processes with different secrets.
type rotatingShop struct {
	store   driver.Driver
	charges int
}

// order returns the amount that was charged. Its former fingerprint is one that no record has.
func (s *rotatingShop) order(t *testing.T, secrets idem.OperationOption, cents int, failure error) (int, error) {
	t.Helper()
	saga := func(ctx context.Context, cents int) (int, error) {
		charged, err := idem.Step(ctx, "charge", func(context.Context) (int, error) {
			s.charges++
			return cents, nil
		})
		if err != nil {
			return 0, err
		}
		return charged, failure
	}
	order, err := idem.Wrap(operationOn(t, s.store, idem.AtLeastOnce, secrets), "order", idem.KeyOf(func(int) string { return "7" }), saga,
		idem.WithInputFingerprint(), idem.WithFormerInputFingerprint(func(cents int) idem.ExecuteOption { return idem.WithFingerprint(-cents) }))
	testenv.Must(t, err)
	return order(t.Context(), cents)
}

func TestOnlyTheSameRequestReceivesOrContinuesACallDuringARotation(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		first, later idem.OperationOption
		failure      error
	}{
		"finished":                 {beforeRotation, afterRotation, nil},
		"finished, a stage ahead":  {afterRotation, duringRotation, nil},
		"finished without secrets": {beforeSecrets, afterRotation, nil},
		"unfinished":               {beforeRotation, afterRotation, errCannotShip},
		"unfinished, stage ahead":  {afterRotation, duringRotation, errCannotShip},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shop := rotatingShop{store: stores.Memory(t)}
			if _, err := shop.order(t, row.first, 500, row.failure); !errors.Is(err, row.failure) {
				t.Fatalf("got %v, want %v", err, row.failure)
			}

			for range 2 {
				_, err := shop.order(t, row.later, 900, nil)
				wantError(t, err, idem.ErrMismatch)
			}
			if charged, err := shop.order(t, row.later, 500, nil); charged != 500 || err != nil || shop.charges != 1 {
				t.Errorf("the retry got %d and %v after %d charges, want 500 after one", charged, err, shop.charges)
			}
		})
	}
}

func TestOutcomeOrStepOfAnUnlistedSecretIsWithheldUntilItIsListed(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{nil, errCannotShip} {
		shop := rotatingShop{store: stores.Memory(t)}
		_, _ = shop.order(t, beforeRotation, 500, failure)

		_, err := shop.order(t, afterDiscard, 500, nil)
		wantError(t, err, idem.ErrUnreadable)
		if charged, err := shop.order(t, afterRotation, 500, nil); charged != 500 || err != nil || shop.charges != 1 {
			t.Errorf("after %v, got %d and %v after %d charges, want 500 after one", failure, charged, err, shop.charges)
		}
	}
}

func TestFirstSecretCanBeRolledOutAndBackDuringASaga(t *testing.T) {
	t.Parallel()
	for _, secrets := range [][2]idem.OperationOption{{beforeSecrets, beforeRotation}, {beforeRotation, beforeSecrets}} {
		shop := rotatingShop{store: stores.Memory(t)}
		_, _ = shop.order(t, secrets[0], 500, errCannotShip)
		if charged, err := shop.order(t, secrets[1], 500, nil); charged != 500 || err != nil || shop.charges != 1 {
			t.Errorf("got %d and %v after %d charges, want 500 after one", charged, err, shop.charges)
		}
	}
}

func TestJobIsComparedUnderTheSecretThatStoredIt(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		first, later        idem.OperationOption
		wantSame, wantOther error
	}{
		"a first secret":     {beforeSecrets, beforeRotation, nil, idem.ErrMismatch},
		"a rotation":         {beforeRotation, afterRotation, nil, idem.ErrMismatch},
		"a discarded secret": {beforeRotation, afterDiscard, idem.ErrUnreadable, idem.ErrUnreadable},
	} {
		store := stores.Memory(t)
		enqueue := func(secrets idem.OperationOption, cents int) error {
			op := operationOn(t, store, idem.AtLeastOnce, secrets)
			pay, err := idem.Later(op, "pay", idem.KeyOf(func(int) string { return "7" }), func(context.Context, int) error { return nil },
				idem.WithInputFingerprint())
			testenv.Must(t, err)
			return errors.Join(pay(t.Context(), cents), op.Drain(t.Context()))
		}
		testenv.Must(t, enqueue(row.first, 500))
		if same, other := enqueue(row.later, 500), enqueue(row.later, 900); !errors.Is(same, row.wantSame) || !errors.Is(other, row.wantOther) {
			t.Errorf("%s: got %v and %v, want %v and %v", name, same, other, row.wantSame, row.wantOther)
		}
	}
}
