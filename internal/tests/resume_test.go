package tests_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type cart struct {
	ID    string
	Cents int
	Tags  map[string]int
}

// checkout is a function that charges in a step, and then fails while down is set.
type checkout struct {
	charges atomic.Int64
	down    atomic.Bool
}

func (c *checkout) run(ctx context.Context, in cart) (int, error) {
	_, err := idem.Step(ctx, "charge", func(context.Context) (int64, error) { return c.charges.Add(1), nil })
	if err == nil && c.down.Load() {
		err = context.DeadlineExceeded
	}
	return in.Cents, err
}

var (
	cartID     = idem.KeyOf(func(c cart) string { return c.ID })
	firstCart  = cart{ID: "cart-7", Cents: 500, Tags: map[string]int{"a": 1, "b": 2, "c": 3}}
	inCheckout = idem.WithScope("checkout")
	neverRan   = idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })
)

// halfDone wraps the function, and leaves firstCart charged and without an outcome.
func (c *checkout) halfDone(t *testing.T, op *idem.Operation, opts ...idem.WrapOption) func(context.Context, cart) (int, error) {
	t.Helper()
	pay, err := idem.Wrap(op, "checkout", cartID, c.run, append(opts, idem.WithoutFingerprint())...)
	testenv.Must(t, err)

	c.down.Store(true)
	if _, err := pay(t.Context(), firstCart); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the first call returned %v, want a timeout", err)
	}
	c.down.Store(false)
	return pay
}

func (c *checkout) wantOneCharge(t *testing.T) {
	t.Helper()
	if n := c.charges.Load(); n != 1 {
		t.Errorf("got %d charges, want 1", n)
	}
}

func resumeFor(t *testing.T, op *idem.Operation, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	testenv.Must(t, op.Resume(ctx))
}

// cartRecord returns the record of firstCart, which must be in the given state.
func cartRecord(t *testing.T, op *idem.Operation, want driver.State) idem.Record {
	t.Helper()
	record, _, err := op.Inspect(t.Context(), firstCart.ID, inCheckout)
	if err != nil || record.State != want {
		t.Fatalf("the record is %v (%v), want %v", record.State, err, want)
	}
	return record
}

// salted is a transform that never returns the same bytes twice, like encryption.
type salted struct{ n *atomic.Int64 }

func (salted) Name() string { return "salted" }

func (s salted) Seal(dst, data, _ []byte) ([]byte, error) {
	return append(append(dst, byte(s.n.Add(1))), data...), nil
}

func (salted) Open(dst, data, _ []byte) ([]byte, error) { return append(dst, data[1:]...), nil }

func TestUnfinishedCallRefusesAnotherInput(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		op := memoryOperation(t, g, neverRan, reconcileAtOnce, idem.WithTransforms(salted{new(atomic.Int64)}))
		pay := new(checkout).halfDone(t, op, idem.Resumable())

		tooLarge := map[string]int{strings.Repeat("x", idem.MaxResumableInput): 1}
		for _, other := range []cart{{firstCart.ID, 90_000, firstCart.Tags}, {firstCart.ID, 500, tooLarge}} {
			_, err := pay(t.Context(), other)
			wantError(t, err, idem.ErrMismatch)
		}
		if got, err := pay(t.Context(), firstCart); got != 500 || err != nil {
			t.Errorf("%v: the first input got %d, %v; want 500", g, got, err)
		}
		if n := cartRecord(t, op, driver.StateCompleted).Attempt; n != 2 {
			t.Errorf("%v: got %d attempts, want 2", g, n)
		}
	}
}

func TestRetryWithTheSameFingerprintContinuesWithTheFirstInput(t *testing.T) {
	t.Parallel()
	pay := new(checkout).halfDone(t, memoryOperation(t, idem.AtLeastOnce), idem.Resumable(), idem.WithInputFingerprint("ID"))
	if got, err := pay(t.Context(), cart{ID: firstCart.ID, Cents: 90_000}); got != 500 || err != nil {
		t.Errorf("got %d, %v; want 500", got, err)
	}
}

func TestProcessThatCannotReadTheWholeInputLeavesTheCall(t *testing.T) {
	t.Parallel()
	type oldCart struct {
		ID    string
		Cents int
	}
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		synctest.Test(t, func(t *testing.T) {
			store := stores.Memory(t)
			newer := operationOn(t, store, idem.AtLeastOnce, idem.WithCodec(c), idem.WithTypeName[cart]("cart"))
			new(checkout).halfDone(t, newer, idem.Resumable())

			older := operationOn(t, store, idem.AtLeastOnce, idem.WithCodec(c), idem.WithTypeName[oldCart]("cart"))
			key := idem.KeyOf(func(c oldCart) string { return c.ID })
			pay, err := idem.Wrap(older, "checkout", key, func(context.Context, oldCart) (int, error) { return 0, nil }, idem.Resumable(), idem.WithoutFingerprint())
			testenv.Must(t, err)
			_, err = pay(t.Context(), oldCart{firstCart.ID, 500})
			if !errors.Is(err, idem.ErrInProgress) || !strings.Contains(err.Error(), `"Tags"`) {
				t.Errorf("%s: the old version returned %v, want ErrInProgress and the name of the field", c.Name(), err)
			}
			resumeFor(t, older, time.Minute)
			cartRecord(t, older, driver.StateReleased)

			resumeFor(t, newer, 5*time.Minute)
			cartRecord(t, newer, driver.StateCompleted)
		})
	}
}

func TestProcessWithAnotherInputTypeReportsWhyItLeavesTheCall(t *testing.T) {
	t.Parallel()
	type basket cart
	store := stores.Memory(t)
	new(checkout).halfDone(t, operationOn(t, store, idem.AtLeastOnce), idem.Resumable())

	op, key := operationOn(t, store, idem.AtLeastOnce, idem.WithTypeName[basket]("basket")), idem.KeyOf(func(b basket) string { return b.ID })
	pay, err := idem.Wrap(op, "checkout", key, func(context.Context, basket) (int, error) { return 0, nil }, idem.Resumable(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	if _, err := pay(t.Context(), basket(firstCart)); !errors.Is(err, idem.ErrInProgress) || !strings.Contains(err.Error(), "WithTypeName") {
		t.Errorf("got %v, want ErrInProgress and advice on WithTypeName", err)
	}
}

func TestTenDeathsEndResumingUnderEachGuarantee(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		synctest.Test(t, func(t *testing.T) {
			store := spy.New(t)
			store.Set(&store.CompleteHook, func(context.Context, func() error) error { return driver.ErrLost })
			op := operationOn(t, store, g, neverRan, reconcileAtOnce, idem.WithLeaseTTL(time.Second))
			var runs atomic.Int64
			pay, err := idem.Wrap(op, "checkout", cartID, func(context.Context, cart) (int64, error) { return runs.Add(1), nil }, idem.Resumable(), idem.WithoutFingerprint())
			testenv.Must(t, err)

			_, _ = pay(t.Context(), firstCart)
			resumeFor(t, op, 20*time.Minute)
			if record := cartRecord(t, op, driver.StateUncertain); runs.Load() != 10 || record.Attempt != 10 {
				t.Errorf("%v: got %d runs and %d attempts, want 10 of each", g, runs.Load(), record.Attempt)
			}
		})
	}
}

func TestAskingInVainIsNoAttemptAndSlowsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		op := stores.Operation(t, "payments", stores.Memory(t), idem.AtMostOnce, reconcileAtOnce, idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) {
			asked.Add(1)
			return idem.Outcome{}, spy.ErrCut
		}))
		new(checkout).halfDone(t, op, idem.Resumable())

		resumeFor(t, op, time.Hour)
		if record := cartRecord(t, op, driver.StateUncertain); record.Attempt != 1 || asked.Load() < 10 || asked.Load() > 15 {
			t.Errorf("got %d attempts and %d questions, want 1 attempt and 10 to 15 questions", record.Attempt, asked.Load())
		}
	})
}

func TestDrainWaitsForResumedFunctions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		new(checkout).halfDone(t, operationOn(t, store, idem.AtLeastOnce), idem.Resumable())

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		op := operationOn(t, store, idem.AtLeastOnce)
		_, err := idem.Wrap(op, "checkout", cartID, func(context.Context, cart) (int, error) {
			stop()
			time.Sleep(time.Minute)
			return 500, nil
		}, idem.Resumable(), idem.WithoutFingerprint())
		testenv.Must(t, err)

		go func() { _ = op.Resume(ctx) }()
		<-ctx.Done()
		testenv.Must(t, op.Drain(t.Context()))
		cartRecord(t, op, driver.StateCompleted)
	})
}

func TestInputThatCannotBeDecodedDoesNotPassForTheStoredOne(t *testing.T) {
	t.Parallel()
	type order struct {
		Tip writeOnly `json:"tip,omitzero"`
	}
	op, c := memoryOperation(t, idem.AtLeastOnce, idem.WithCodec(codec.JSON())), new(checkout)
	pay, err := idem.Wrap(op, "checkout", idem.KeyOf(func(order) string { return "k" }),
		func(ctx context.Context, _ order) (int, error) { return c.run(ctx, firstCart) }, idem.Resumable(), idem.WithoutFingerprint())
	testenv.Must(t, err)

	c.down.Store(true)
	_, _ = pay(t.Context(), order{})
	c.down.Store(false)
	wantError(t, testenv.ErrorOf(pay(t.Context(), order{writeOnly{Cents: 500}})), idem.ErrMismatch)
}

// keysNotResumed returns an observer, and the keys for which it receives NoticeNotResumed.
func keysNotResumed() (idem.OperationOption, *[]string) {
	keys := new([]string)
	return idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeNotResumed {
			*keys = append(*keys, n.Info.Key)
		}
	}}), keys
}

func TestResumeLeavesACallThatItCannotContinueAndReportsItsKey(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		callerOpts []idem.WrapOption
		resumerKey idem.KeyFunc[cart]
	}{
		"the key function fails":        {nil, func(in cart) (string, error) { return in.ID, errDeclined }},
		"the values cannot be restored": {[]idem.WrapOption{savesTenant}, cartID},
	} {
		synctest.Test(t, func(t *testing.T) {
			store, c := stores.Memory(t), new(checkout)
			pay, err := idem.Wrap(operationOn(t, store, idem.AtLeastOnce), "checkout", cartID, c.run, append(row.callerOpts, idem.Resumable(), idem.WithoutFingerprint())...)
			testenv.Must(t, err)
			c.down.Store(true)
			_, _ = pay(ofTenant(t.Context(), "north"), firstCart)
			c.down.Store(false)

			observer, keys := keysNotResumed()
			resumer := operationOn(t, store, idem.AtLeastOnce, observer)
			testenv.Must(t, testenv.ErrorOf(idem.Wrap(resumer, "checkout", row.resumerKey, c.run, idem.Resumable(), idem.WithoutFingerprint())))
			resumeFor(t, resumer, time.Minute)
			if record := cartRecord(t, resumer, driver.StateReleased); record.Attempt != 1 || !slices.Contains(*keys, firstCart.ID) {
				t.Errorf("%s: got %d attempts and notices for %q, want 1 and a notice for %s", name, record.Attempt, *keys, firstCart.ID)
			}
		})
	}
}

func TestResumeReportsTheWholeKeyWhenItGivesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, key := spy.New(t), strings.Repeat("k", 300)
		store.Set(&store.CompleteHook, func(context.Context, func() error) error { return driver.ErrLost })
		observer, keys := keysNotResumed()
		op := operationOn(t, store, idem.AtLeastOnce, observer, idem.WithLeaseTTL(time.Second))
		pay, err := idem.Wrap(op, "checkout", cartID, func(context.Context, cart) (int, error) { return 1, nil }, idem.Resumable(), idem.WithoutFingerprint())
		testenv.Must(t, err)

		_, _ = pay(t.Context(), cart{ID: key})
		resumeFor(t, op, 20*time.Minute)
		if !slices.Equal(*keys, []string{key}) {
			t.Errorf("got notices for %q, want one for the caller's key", *keys)
		}
	})
}

func TestInputThatIsNotEqualToItselfContinuesItsCall(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithTransforms(salted{new(atomic.Int64)}))
	c := new(checkout)
	pay, err := idem.Wrap(op, "checkout", idem.KeyOf(func(float64) string { return "k" }),
		func(ctx context.Context, _ float64) (int, error) { return c.run(ctx, firstCart) }, idem.Resumable())
	testenv.Must(t, err)

	c.down.Store(true)
	_, _ = pay(t.Context(), math.NaN())
	c.down.Store(false)
	testenv.Must(t, testenv.ErrorOf(pay(t.Context(), math.NaN())))
}

func TestResumableRefusesAFormerKeyThatFails(t *testing.T) {
	t.Parallel()
	blank := idem.WithFormerKey(func(_ string, scopes []string) (string, []string) { return "", scopes })
	_, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "checkout", cartID, new(checkout).run, blank, idem.Resumable(), idem.WithoutFingerprint())
	wantError(t, err, idem.ErrConfig)
}
