package engine_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// amount calls Execute and returns the amount of the receipt, which is the number of the run.
func amount(t *testing.T, pay *charge, op *idem.Operation, key string, opts ...idem.ExecuteOption) int {
	t.Helper()
	got, err := idem.Execute(t.Context(), key, pay.run, append(opts, idem.On(op))...)
	if err != nil {
		t.Error(err)
	}
	return got.Amount
}

func TestCacheReturnsAnOutcomeThatAnotherProcessHasForgottenForAMinuteAtMost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		here, there := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10)), operationOn(t, store, idem.AtLeastOnce)
		amount(t, pay, here, "pay-42")
		testenv.Must(t, there.Forget(t.Context(), "pay-42"))
		time.Sleep(idem.LocalCacheAge - 1)
		if n := amount(t, pay, here, "pay-42"); n != 1 {
			t.Errorf("before LocalCacheAge, the call gets the outcome of run %d, want 1", n)
		}
		time.Sleep(time.Nanosecond)
		if n := amount(t, pay, here, "pay-42"); n != 2 {
			t.Errorf("after LocalCacheAge, the call gets the outcome of run %d, want 2", n)
		}
	})
}

// A call is asking the store when Forget deletes the outcome. A call that begins afterwards must
// not get the first call's answer.
func TestCallAfterForgetDoesNotGetTheOldOutcomeFromAnotherCall(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]idem.OperationOption{"with a cache": {idem.WithLocalCache(10)}, "without": nil} {
		synctest.Test(t, func(t *testing.T) {
			store, pay := spy.New(t), new(charge)
			op := operationOn(t, store, idem.AtLeastOnce, opts...)
			_, _ = idem.Execute(t.Context(), "pay-42", pay.run, idem.On(operationOn(t, store, idem.AtLeastOnce)))
			answered := make(chan struct{})
			store.ClaimHooks = append(store.ClaimHooks, func(_ context.Context, do func() error) error {
				defer func() { <-answered }()
				return do()
			})
			var leads, follows int
			var wg sync.WaitGroup
			wg.Go(func() { leads = amount(t, pay, op, "pay-42") })
			synctest.Wait()
			if err := op.Forget(t.Context(), "pay-42"); err != nil {
				t.Error(err)
			}
			wg.Go(func() { follows = amount(t, pay, op, "pay-42") })
			synctest.Wait()
			close(answered)
			wg.Wait()
			if leads != 1 || follows != 2 {
				t.Errorf("%s: the call before Forget gets run %d, the one after it run %d; want 1 and 2", name, leads, follows)
			}
		})
	}
}

// A call that begins after Forget has returned must not get the deleted outcome.
func TestNoCallAfterForgetGetsTheOldOutcome(t *testing.T) {
	t.Parallel()
	const keys, forgets, readers = 4, 50, 4
	store, pay := spy.New(t), new(charge)
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
	var forgotten [keys]atomic.Int64 // for each key, the amount of the last forgotten outcome
	var over atomic.Int64
	var readings, forgetting sync.WaitGroup
	for k := range keys {
		key := fmt.Sprint("pay-", k)
		forgetting.Go(func() {
			for range forgets {
				seen := amount(t, pay, op, key, idem.WithWait(time.Minute))
				if err := op.Forget(t.Context(), key); err == nil {
					forgotten[k].Store(int64(seen))
				}
			}
			over.Add(1)
		})
		for range readers {
			readings.Go(func() {
				for over.Load() < keys {
					before := forgotten[k].Load()
					if n := amount(t, pay, op, key, idem.WithWait(time.Minute)); int64(n) <= before {
						t.Errorf("%s: got the outcome of run %d, although that of run %d was forgotten", key, n, before)
						return
					}
				}
			})
		}
	}
	forgetting.Wait()
	readings.Wait()
}
