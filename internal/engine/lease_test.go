package engine_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/lease"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestLeaseIsRenewedWhileTheFunctionRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(300*time.Millisecond))
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(ctx context.Context) (int, error) {
			time.Sleep(10 * time.Second)
			return 1, ctx.Err()
		}, idem.On(op))
		if err != nil || !res.Recorded {
			t.Fatalf("%+v, %v", res, err)
		}
		if n := store.Renewals.Load(); n < 99 || n > 101 { // one every 100 ms
			t.Fatalf("%d renewals in 10 s with a lease of 300 ms", n)
		}
	})
}

func TestFunctionIsCancelledBeforeItsLeaseExpires(t *testing.T) {
	t.Parallel()
	hang := func(ctx context.Context, _ func() error) error { <-ctx.Done(); return ctx.Err() }
	for name, renews := range map[string]func(context.Context, func() error) error{"fails": spy.Fails, "hangs": hang} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.Set(&store.RenewHook, renews)
				op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
				start := time.Now()
				err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
					<-ctx.Done()
					if took := time.Since(start); took > time.Second || took < 800*time.Millisecond {
						t.Errorf("cancelled after %v of a lease of 1 s", took)
					}
					if !errors.Is(context.Cause(ctx), idem.ErrLeaseLost) || !errors.Is(ctx.Err(), context.Canceled) {
						t.Errorf("cause %v, error %v", context.Cause(ctx), ctx.Err())
					}
					return ctx.Err()
				}, idem.On(op))
				if !errors.Is(err, context.Canceled) {
					t.Fatal("the error of the function was changed:", err)
				}
			})
		})
	}
}

// Three things happen at the same instant, in a random order: a renewal returns, the function uses
// its context, and the lease is about to end.
func TestContextNeverBlocksWhenARenewalReturnsAtTheLastMoment(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(context.Context){
		"Err":  func(ctx context.Context) { _ = ctx.Err() },
		"Done": func(ctx context.Context) { ctx.Done() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for try := 0; try < 300 && !t.Failed(); try++ {
				synctest.Test(t, func(t *testing.T) { useContextAtTheLastMoment(t, use) })
			}
		})
	}
}

func useContextAtTheLastMoment(t *testing.T, use func(context.Context)) {
	t.Helper()
	lastMoment := time.Now().Add(900 * time.Millisecond)
	store := spy.New(t)
	store.Set(&store.RenewHook, func(_ context.Context, renew func() error) error {
		if time.Until(lastMoment) > 200*time.Millisecond {
			return driver.ErrConflict
		}
		err := renew()
		time.Sleep(time.Until(lastMoment))
		return err
	})
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second), idem.WithMaxLease(time.Minute))

	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		time.Sleep(time.Until(lastMoment))
		use(ctx)
		if blocked := time.Since(lastMoment); blocked != 0 {
			t.Errorf("the context has blocked for %v", blocked)
		}
		return nil
	}, idem.On(op))
}

func TestCallWaitsForTheNoticeOfItsLostLease(t *testing.T) {
	t.Parallel()
	lost := func(context.Context, func() error) error { return driver.ErrLost }
	for name, row := range map[string]struct {
		renews spy.Hook
		notice func()
	}{
		"cut":                       {spy.Fails, func() {}},
		"lost":                      {lost, func() {}},
		"cut, ends the goroutine":   {spy.Fails, runtime.Goexit},
		"lost, ends the goroutine":  {lost, runtime.Goexit},
		"hangs till the call's end": {func(ctx context.Context, _ func() error) error { <-ctx.Done(); return ctx.Err() }, func() {}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.Set(&store.RenewHook, row.renews)
				told := 0 // if the call does not wait for the notice, the race detector reports this variable
				op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second),
					idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
						if n.Kind == idem.NoticeLeaseLost {
							time.Sleep(time.Second)
							told++
							row.notice()
						}
					}}))
				_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error { <-ctx.Done(); return nil }, idem.On(op))
				if told != 1 {
					t.Errorf("%d notices when the call returned", told)
				}
			})
		})
	}
}

func TestAtMostOnceFunctionIsCancelledBeforeItMayRunElsewhere(t *testing.T) {
	t.Parallel()
	notRun := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })
	for name, row := range map[string]struct {
		opt  idem.OperationOption
		next func(t *testing.T, op *idem.Operation) error // what the other process does
	}{
		"reconciled": {idem.WithTombstone(time.Hour), func(t *testing.T, op *idem.Operation) error {
			t.Helper()
			return idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op), notRun)
		}},
		"resolved": {idem.WithTombstone(time.Hour), resolveNotRun},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.Set(&store.RenewHook, spy.Fails)
				owner := operationOn(t, store, idem.AtMostOnce, row.opt, idem.WithLeaseTTL(30*time.Second))
				other := operationOn(t, store.Store, idem.AtMostOnce)
				var running atomic.Bool
				running.Store(true)
				go func() {
					_ = idem.Do(context.Background(), "pay-42", func(ctx context.Context) error {
						defer running.Store(false)
						select {
						case <-ctx.Done():
							return context.Cause(ctx)
						case <-time.After(5 * time.Minute):
							return nil
						}
					}, idem.On(owner))
				}()
				synctest.Wait()
				err := row.next(t, other)
				for seconds := 0; err != nil && seconds < 60; seconds++ {
					time.Sleep(time.Second)
					err = row.next(t, other)
				}
				if err != nil || running.Load() {
					t.Errorf("%v; the function is running: %v", err, running.Load())
				}
				time.Sleep(5 * time.Minute) // until the function of the owner has returned
			})
		})
	}
}

func resolveNotRun(t *testing.T, op *idem.Operation) error {
	t.Helper()
	return op.Resolve(t.Context(), "pay-42", idem.NotRun())
}

// leased lists a store whose leases must be renewed, and one whose leases need no renewal.
var leased = map[string]func(testing.TB) driver.Driver{
	"leased":    func(t testing.TB) driver.Driver { t.Helper(); return spy.New(t) },
	"ephemeral": func(t testing.TB) driver.Driver { t.Helper(); return newMemory(t) },
}

func TestFunctionThatHangsDoesNotBlockItsKeyForEver(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func() driver.Driver{
		"ephemeral": func() driver.Driver { return newMemory(t) },
		"other":     func() driver.Driver { return spy.New(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op, pay, hang := operationOn(t, store(), idem.AtLeastOnce), new(charge), make(chan struct{})
				go func() {
					_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { <-hang; return nil }, idem.On(op))
				}()
				synctest.Wait()
				_, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op), idem.WithWait(2*time.Hour))
				if err != nil || pay.runs.Load() != 1 {
					t.Errorf("the call that waits gets %v after %d runs", err, pay.runs.Load())
				}
				close(hang)
			})
		})
	}
}

func TestFunctionThatHangsWithoutProtectionDoesNotBlockItsKeyForEver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		store.ClaimHooks = []spy.Hook{func(context.Context, func() error) error { return driver.ErrBusy }}
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen(), idem.WithoutCancel())
		go func() {
			_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, idem.On(op))
		}()
		synctest.Wait()
		if _, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op), idem.WithWait(2*time.Hour)); err != nil || pay.runs.Load() != 1 {
			t.Errorf("got %v after %d runs, want one run", err, pay.runs.Load())
		}
	})
}

func TestRenewalEndsAtMaxLease(t *testing.T) {
	t.Parallel()
	for name, store := range leased {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d := store(t)
				op := operationOn(t, d, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second), idem.WithMaxLease(10*time.Second))
				other := operationOn(t, d, idem.AtLeastOnce) // another process
				stuck, cancelled := make(chan struct{}), make(chan time.Duration, 1)
				start := time.Now()
				go func() {
					_ = idem.Do(context.Background(), "pay-42", func(ctx context.Context) error {
						<-ctx.Done()
						cancelled <- time.Since(start)
						<-stuck // it ignores its context
						return nil
					}, idem.On(op))
				}()
				time.Sleep(9 * time.Second)
				_, err := idem.Execute(t.Context(), "pay-42", new(charge).run, idem.On(other))
				wantError(t, err, idem.ErrInProgress)
				time.Sleep(1001 * time.Millisecond)
				if _, err := idem.Execute(t.Context(), "pay-42", new(charge).run, idem.On(other)); err != nil {
					t.Fatal("the key is still blocked after WithMaxLease:", err)
				}
				close(stuck)
				if after := <-cancelled; after < 8*time.Second || after > 10*time.Second {
					t.Fatal("the function was cancelled after", after)
				}
			})
		})
	}
}

func TestLeaseIsRenewedBeforeTheFunctionIfTheClaimWasSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := func(_ context.Context, do func() error) error {
			err := do()
			time.Sleep(700 * time.Millisecond)
			return err
		}
		store, pay := spy.New(t), new(charge)
		store.ClaimHooks = append(store.ClaimHooks, slow, slow)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
		if _, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || store.Renewals.Load() != 1 {
			t.Fatalf("%v, %d renewals before the function", err, store.Renewals.Load())
		}
		store.Set(&store.RenewHook, spy.Fails)
		_, err := idem.Execute(t.Context(), "pay-43", pay.run, idem.On(op))
		if wantError(t, err, idem.ErrStore); pay.runs.Load() != 1 {
			t.Fatal("the function ran, although its lease could not be renewed")
		}
		if rec, _, _ := op.Inspect(t.Context(), "pay-43"); rec.State != driver.StateReleased {
			t.Fatalf("the key was not released: its state is %v", rec.State)
		}
	})
}

func TestContextErrTellsTheFunctionThatItsLeaseIsLost(t *testing.T) {
	t.Parallel()
	for name, store := range leased {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op := operationOn(t, store(t), idem.AtLeastOnce, idem.WithLeaseTTL(time.Second), idem.WithMaxLease(10*time.Second))
				began := time.Now()
				_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
					for ctx.Err() == nil && time.Since(began) < time.Hour {
						time.Sleep(100 * time.Millisecond)
					}
					return ctx.Err()
				}, idem.On(op))
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("the function ran for %v with WithMaxLease(10s)", took)
				}
			})
		})
	}
}

func TestFunctionThatFirstChecksItsContextAfterMaxLeaseFindsItCancelled(t *testing.T) {
	t.Parallel()
	for name, cancelled := range map[string]func(context.Context) bool{
		"Err": func(ctx context.Context) bool { return ctx.Err() != nil },
		"Done": func(ctx context.Context) bool {
			select {
			case <-ctx.Done():
				return true
			default:
				return false
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			op := operationOn(t, newMemory(t), idem.AtLeastOnce, idem.WithMaxLease(time.Minute))
			err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
				time.Sleep(2 * time.Minute)
				if !cancelled(ctx) {
					t.Errorf("%s: the context is not cancelled, although another call may run the key", name)
				}
				return context.Cause(ctx)
			}, idem.On(op))
			wantError(t, err, idem.ErrLeaseLost)
		})
	}
}

func TestFunctionLearnsPromptlyWhyItLostItsLease(t *testing.T) {
	t.Parallel()
	const ttl, maxLease = idem.DefaultLeaseTTL, 45 * time.Second
	for name, row := range map[string]struct {
		renewal spy.Hook
		cause   error
		after   time.Duration
	}{
		"another call has the key": {refusing(driver.ErrLost), driver.ErrLost, ttl / 3},
		"outage":                   {spy.Fails, lease.ErrNotRenewed, ttl - ttl/10},
		"MaxLease":                 {nil, lease.ErrMaxLease, maxLease - ttl/10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, seen, began := spy.New(t), new(notices), time.Now()
				store.RenewHook = row.renewal
				_ = call(t.Context(), operationOn(t, store, idem.AtLeastOnce, idem.WithMaxLease(maxLease), seen.observer()), func(ctx context.Context) error {
					<-ctx.Done()
					wantMatch(t, context.Cause(ctx), row.cause)
					wantEqual(t, "time until the cancellation", time.Since(began).Round(time.Second), row.after)
					time.Sleep(time.Minute)
					return nil
				})
				seen.want(t, idem.NoticeLeaseLost, 1)
				if got := store.Renewals.Load(); got > 60 {
					t.Errorf("got %d renewals, want at most 60", got)
				}
			})
		})
	}
}

func TestRenewalThatHangsEndsWithItsCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, began := spy.New(t), time.Now()
		store.RenewHook = unanswered
		const runTime = idem.DefaultLeaseTTL/3 + time.Second
		testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), sleeping(runTime)))
		wantEqual(t, "duration of the call", time.Since(began), runTime)

		time.Sleep(time.Minute)
		wantEqual(t, "renewals", store.Renewals.Load(), 1)
	})
}

func TestContextThatOutlivesItsFunctionReportsNoLostLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		seen := new(notices)
		var done func() <-chan struct{}
		testenv.Must(t, call(t.Context(), memoryOperation(t, idem.AtLeastOnce, seen.observer()), func(ctx context.Context) error {
			done = ctx.Done
			return nil
		}))
		<-done()
		time.Sleep(2 * idem.DefaultMaxLease)
		seen.want(t, idem.NoticeLeaseLost, 0)
	})
}

func TestRenewalsSlowDownAgainAfterAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.RenewHook = spy.Fails
		testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), func(ctx context.Context) error {
			time.Sleep(idem.DefaultLeaseTTL / 2)
			store.Set(&store.RenewHook, nil)
			before := store.Renewals.Load()
			time.Sleep(idem.DefaultLeaseTTL)
			if got := store.Renewals.Load() - before; got > 4 {
				t.Errorf("got %d renewals during one lease, want at most 4", got)
			}
			return ctx.Err()
		}))
	})
}
