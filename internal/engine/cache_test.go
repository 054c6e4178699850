package engine_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestCachedOutcomeIsReplayedWithoutTheStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
		for i := range 5 {
			res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.run, idem.On(op))
			if err != nil || res.Value.Amount != 1 || res.Replayed != (i > 0) || !res.Recorded || res.CompletedAt.IsZero() {
				t.Fatalf("%+v, %v", res, err)
			}
			if got, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || got != res.Value {
				t.Fatal(got, err)
			}
		}
		declined := &charge{err: errDeclined}
		for range 3 {
			_, err := idem.Execute(t.Context(), "pay-43", declined.run, idem.On(op))
			if err == nil || err.Error() != "declined" {
				t.Fatal(err)
			}
		}
		if store.Claims.Load() != 2 || pay.runs.Load() != 1 || declined.runs.Load() != 1 {
			t.Fatalf("%d claims, %d and %d runs", store.Claims.Load(), pay.runs.Load(), declined.runs.Load())
		}
	})
}

func TestOutcomeOfAnotherProcessIsCached(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		_, _ = idem.Execute(t.Context(), "pay-42", pay.run, idem.On(operationOn(t, store, idem.AtLeastOnce)))
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
		for range 5 {
			if got, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || got.Amount != 1 {
				t.Fatal(got, err)
			}
		}
		if n := store.Claims.Load(); n != 2 {
			t.Fatal(n, "claims")
		}
	})
}

func TestCachedOutcomeExpiresWithItsRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10), idem.WithRetention(10*time.Second), idem.WithTombstone(time.Hour))
		call := func(key string) error {
			_, err := idem.Execute(t.Context(), key, func(ctx context.Context) (receipt, error) {
				time.Sleep(5 * time.Second) // the retention begins when the function has returned
				return pay.run(ctx)
			}, idem.On(op))
			return err
		}
		testenv.Must(t, call("pay-42"))
		time.Sleep(10*time.Second - time.Millisecond)
		if err := call("pay-42"); err != nil || store.Claims.Load() != 1 {
			t.Fatal(err, store.Claims.Load(), "claims")
		}
		time.Sleep(time.Millisecond)
		wantError(t, call("pay-42"), idem.ErrKeyExpired)
	})
}

func TestFingerprintIsComparedWithACachedOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
		call := func(opts ...idem.ExecuteOption) error {
			_, err := idem.Execute(t.Context(), "pay-42", pay.run, append(opts, idem.On(op))...)
			return err
		}
		for range 2 {
			testenv.Must(t, call(idem.WithFingerprint(500)))
			wantError(t, call(idem.WithFingerprint(900)), idem.ErrMismatch)
		}
		if err := call(); err != nil || store.Claims.Load() != 1 || pay.runs.Load() != 1 {
			t.Fatal(err, store.Claims.Load(), pay.runs.Load())
		}
	})
}

func TestForgetRemovesAnOutcomeFromTheCache(t *testing.T) {
	t.Parallel()
	store, pay := spy.New(t), new(charge)
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
	for want := 1; want < 4; want++ {
		for range 3 {
			if n := amount(t, pay, op, "pay-42"); n != want {
				t.Fatalf("%d, want %d", n, want)
			}
		}
		testenv.Must(t, op.Forget(t.Context(), "pay-42"))
	}
}

func TestReleasedKeysAndLargeOutcomesAreNotCached(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
		runs := 0
		for range 3 {
			_ = idem.Do(t.Context(), "released", func(context.Context) error { runs++; return context.Canceled }, idem.On(op))
		}
		if runs != 3 {
			t.Error(runs, "runs, want 3: the key is released each time")
		}
		large := strings.Repeat("x", 20<<10)
		before := store.Claims.Load()
		for range 3 {
			_, _ = idem.Execute(t.Context(), "large", func(context.Context) (string, error) { return large, nil }, idem.On(op))
		}
		if n := store.Claims.Load() - before; n != 3 {
			t.Error("an outcome that is too large for the cache took", n, "claims")
		}
	})
}

func TestCachedValuesShareNoMemory(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithLocalCache(10))
	call := func() []string {
		got, err := idem.Execute(t.Context(), "k", func(context.Context) ([]string, error) { return []string{"a"}, nil }, idem.On(op))
		testenv.Must(t, err)
		return got
	}
	for range 4 {
		if got := call(); got[0] != "a" {
			t.Fatal(got)
		}
		call()[0] = "changed"
	}
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (int, error) { return 0, nil }, idem.On(op))
	wantError(t, err, idem.ErrUnreadable) // the type is also checked for an outcome in memory
}

func TestForgottenOutcomeIsNotCachedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, forget := range map[string]func(here, there *idem.Operation) error{
			"while a call reads it": func(here, _ *idem.Operation) error { return here.Forget(context.Background(), "pay-42") },
			"elsewhere and then here": func(here, there *idem.Operation) error {
				return errors.Join(there.Forget(context.Background(), "pay-42"), here.Forget(context.Background(), "pay-42"))
			},
		} {
			store, pay := spy.New(t), new(charge)
			here := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
			there := operationOn(t, store, idem.AtLeastOnce)
			_, _ = idem.Execute(t.Context(), "pay-42", pay.run, idem.On(there))
			store.ClaimHooks = append(store.ClaimHooks, func(_ context.Context, do func() error) error {
				return errors.Join(do(), forget(here, there))
			})
			for range 2 {
				if _, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(here)); err != nil {
					t.Fatal(name, err)
				}
			}
			if pay.runs.Load() != 2 {
				t.Errorf("forgotten %s: %d runs", name, pay.runs.Load())
			}
		}
	})
}

func TestUnknownOutcomeIsNotCached(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		other := newUnknown(t)
		op := operationOn(t, other.Driver(), idem.AtMostOnce, idem.WithLocalCache(10))
		wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)
		testenv.Must(t, other.Resolve(t.Context(), "pay-42", idem.NotRun()))
		testenv.Must(t, call(t.Context(), op, succeed))
	})
}
