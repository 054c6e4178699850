package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// journey is a function with three steps. It counts the runs of each step. fail is called after
// each step with its number, and can make the function fail.
type journey struct {
	steps [3]atomic.Int64
	fail  func(after int) error
}

func (j *journey) run(ctx context.Context) (int, error) {
	sum := 0
	for i := range j.steps {
		n, err := idem.Step(ctx, fmt.Sprint("step ", i), func(context.Context) (int, error) {
			return int(j.steps[i].Add(1)) * 10, nil
		})
		if err != nil {
			return 0, err
		}
		if sum += n; j.fail != nil {
			if err := j.fail(i); err != nil {
				return 0, err
			}
		}
	}
	return sum, nil
}

func (j *journey) counts() [3]int64 {
	return [3]int64{j.steps[0].Load(), j.steps[1].Load(), j.steps[2].Load()}
}

func TestFinishedStepsRunAgainOnlyAfterTheOutcomeHasExpired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce)
		failed := false
		j := &journey{fail: func(after int) error {
			if after == 1 && !failed {
				failed = true
				return context.DeadlineExceeded
			}
			return nil
		}}
		if _, err := idem.Execute(t.Context(), "trip", j.run, idem.On(op)); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		sum, err := idem.Execute(t.Context(), "trip", j.run, idem.On(op), idem.WithRetention(time.Minute))
		if err != nil || sum != 30 || j.counts() != [3]int64{1, 1, 1} {
			t.Fatal("after a failure:", sum, err, j.counts())
		}
		time.Sleep(2 * time.Minute) // the outcome expires; the records of the steps do not
		sum, err = idem.Execute(t.Context(), "trip", j.run, idem.On(op))
		if err != nil || sum != 60 || j.counts() != [3]int64{2, 2, 2} {
			t.Fatal("after the outcome has expired:", sum, err, j.counts())
		}
	})
}

func TestRunAfterACrashContinuesAfterTheLastFinishedStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
		// The process dies in the third step: from then on, its requests fail.
		dying, over := make(chan struct{}), make(chan struct{})
		j := new(journey)
		go func() {
			defer close(over)
			other := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
			_, _ = idem.Execute(context.Background(), "trip", func(ctx context.Context) (int, error) {
				_, _ = idem.Step(ctx, "step 0", func(context.Context) (int, error) { return int(j.steps[0].Add(1)) * 10, nil })
				_, _ = idem.Step(ctx, "step 1", func(context.Context) (int, error) { return int(j.steps[1].Add(1)) * 10, nil })
				_, _ = idem.Step(ctx, "step 2", func(context.Context) (int, error) {
					store.Set(&store.RenewHook, spy.Fails)
					store.Set(&store.CompleteHook, spy.Fails)
					store.Set(&store.ReleaseHook, spy.Fails)
					close(dying)
					<-ctx.Done()
					return 0, ctx.Err()
				})
				return 0, ctx.Err()
			}, idem.On(other))
		}()
		<-dying
		<-over
		store.Set(&store.RenewHook, nil)
		store.Set(&store.CompleteHook, nil)
		store.Set(&store.ReleaseHook, nil)
		time.Sleep(time.Second)
		res, err := idem.ExecuteResult(t.Context(), "trip", j.run, idem.On(op))
		if err != nil || res.Attempt != 2 || j.counts() != [3]int64{1, 1, 1} {
			t.Fatalf("%+v, %v, %v", res, err, j.counts())
		}
	})
}

func TestUnfinishedKeyKeepsItsStepsWhileItIsRetried(t *testing.T) {
	t.Parallel()
	fail := func(_ *spy.Driver, _ context.Context) error { return context.DeadlineExceeded }
	die := func(s *spy.Driver, _ context.Context) error {
		lost := func(context.Context, func() error) error { return driver.ErrLost }
		s.Set(&s.CompleteHook, lost)
		s.Set(&s.ReleaseHook, lost)
		return context.DeadlineExceeded
	}
	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		end       func(*spy.Driver, context.Context) error
	}{
		"AtLeastOnce, function fails": {idem.AtLeastOnce, fail},
		"AtLeastOnce, process dies":   {idem.AtLeastOnce, die},
		"AtMostOnce, function fails":  {idem.AtMostOnce, fail},
		"AtMostOnce, process dies":    {idem.AtMostOnce, die},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, charges := spy.New(t), 0
				op := operationOn(t, store, row.guarantee, idem.WithRetention(time.Minute))
				for range 10 {
					err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
						_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { charges++; return charges, nil })
						return errors.Join(err, row.end(store, ctx))
					}, idem.On(op))
					if !errors.Is(err, context.DeadlineExceeded) {
						t.Fatal(err)
					}
					store.Set(&store.CompleteHook, nil)
					store.Set(&store.ReleaseHook, nil)
					time.Sleep(12 * time.Hour)
					if row.guarantee == idem.AtMostOnce {
						testenv.Must(t, op.Resolve(t.Context(), "order-7", idem.NotRun()))
					}
					time.Sleep(11 * time.Hour)
					if _, err := store.Purge(t.Context(), driver.PurgeParams{Limit: 100}); err != nil {
						t.Fatal(err)
					}
				}
				if charges != 1 {
					t.Errorf("charged %d times in ten days", charges)
				}
			})
		})
	}
}

func TestStepThatRetriesDoNotReachForDaysIsNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, charges := memoryOperation(t, idem.AtLeastOnce), 0
		for day := range 5 {
			_ = idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
				if 0 < day && day < 4 {
					return context.DeadlineExceeded
				}
				_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { charges++; return charges, nil })
				return errors.Join(err, context.DeadlineExceeded)
			}, idem.On(op))
			time.Sleep(23 * time.Hour)
		}
		if charges != 1 {
			t.Errorf("got %d charges, want 1", charges)
		}
	})
}

func TestStepsWorkWithTheLongestDurations(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithMaxLease(idem.RetainForever-1), idem.WithRetention(idem.RetainForever-1),
		idem.WithTombstone(idem.RetainForever-1))
	j := new(journey)
	for _, fail := range []error{context.DeadlineExceeded, nil} {
		err := idem.Do(t.Context(), "trip", func(ctx context.Context) error {
			_, err := j.run(ctx)
			return errors.Join(err, fail)
		}, idem.On(op))
		if !errors.Is(err, fail) || j.counts() != [3]int64{1, 1, 1} {
			t.Fatal(err, j.counts())
		}
	}
}

func TestStepOfAnotherRequestIsAMismatch(t *testing.T) {
	t.Parallel()
	for name, release := range map[string]spy.Hook{"after a failure": nil, "after a crash": neverSent} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				// This store doesn't know which key a step belongs to, so after a crash, only the
				// step can refuse another request.
				store := spy.New(t)
				op := operationOn(t, basicDriver{store}, idem.AtLeastOnce, allPermanent)
				order := func(amount int, fail error) error {
					return idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
						charged, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { return amount, nil })
						if err == nil && charged != amount {
							t.Errorf("the step of the order of %d returns the charge of %d", amount, charged)
						}
						return errors.Join(err, fail)
					}, idem.On(op), idem.WithFingerprint(amount))
				}

				store.Set(&store.ReleaseHook, release)
				_ = order(500, idem.Transient(context.DeadlineExceeded))
				store.Set(&store.ReleaseHook, nil)
				time.Sleep(time.Hour)
				wantError(t, order(700, nil), idem.ErrMismatch)
				time.Sleep(time.Hour)
				if err := order(500, nil); err != nil {
					t.Error("the first request can no longer be finished:", err)
				}
			})
		})
	}
}

func TestStepsNestAndRunInParallel(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	var inner, leaf atomic.Int64
	fn := func(fail error) func(context.Context) (int, error) {
		return func(ctx context.Context) (int, error) {
			var wg sync.WaitGroup
			for _, name := range []string{"a", "b"} {
				wg.Go(func() {
					_, err := idem.Step(ctx, name, func(ctx context.Context) (int, error) {
						inner.Add(1)
						if a, _ := idem.FromContext(ctx); a.Key() != "trip" || a.Operation() != "payments" {
							t.Error("in a step, FromContext returns a run with the key", a.Key())
						}
						return idem.Step(ctx, "same name", func(context.Context) (int, error) { return int(leaf.Add(1)), nil })
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			return 0, fail
		}
	}
	_, _ = idem.Execute(t.Context(), "trip", fn(context.Canceled), idem.On(op))
	_, err := idem.Execute(t.Context(), "trip", fn(nil), idem.On(op))
	if err != nil || inner.Load() != 2 || leaf.Load() != 2 {
		t.Fatal(err, inner.Load(), leaf.Load())
	}
}

func TestNestedCallInAStepHasItsOwnSteps(t *testing.T) {
	t.Parallel()
	op, runs := memoryOperation(t, idem.AtLeastOnce), 0
	refund := func(ctx context.Context, fail error) error {
		return idem.Do(ctx, "refund-42", func(ctx context.Context) error {
			_, err := idem.Step(ctx, "send", func(context.Context) (int, error) { runs++; return 0, nil })
			return errors.Join(err, fail)
		}, idem.On(op))
	}
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		_, err := idem.Step(ctx, "refund", func(ctx context.Context) (int, error) { return 0, refund(ctx, context.DeadlineExceeded) })
		return err
	}, idem.On(op))
	if err := refund(t.Context(), nil); err != nil || runs != 1 {
		t.Fatalf("%v: the step ran %d times, want 1: the first call was made inside another run", err, runs)
	}
}

func TestWrongStepsAreRefused(t *testing.T) {
	t.Parallel()
	one := func(context.Context) (int, error) { return 1, nil }
	op := memoryOperation(t, idem.AtLeastOnce)
	_, outside := idem.Step(t.Context(), "a", one)
	var leaked context.Context
	says := map[string]error{"outside a protected function": outside}
	err := idem.Do(t.Context(), "trip", func(ctx context.Context) error {
		leaked = ctx //nolint:fatcontext // the test uses the context after the run
		_, err := idem.Step(ctx, "a", one)
		says["called twice in one run"] = testenv.ErrorOf(idem.Step(ctx, "a", one))
		says["name is blank"] = testenv.ErrorOf(idem.Step(ctx, " ", one))
		says[`step "b": the function must not be nil`] = testenv.ErrorOf(idem.Step[int](ctx, "b", nil))
		says["codec: cannot store"] = testenv.ErrorOf(idem.Step(ctx, "c", func(context.Context) (func(), error) { return func() {}, nil }))
		return err
	}, idem.On(op))
	testenv.Must(t, err)
	for want, err := range says {
		if wantError(t, err, idem.ErrConfig); !strings.Contains(err.Error(), want) {
			t.Errorf("%v\n\tdoes not say %q", err, want)
		}
	}
	_, err = idem.Step(leaked, "late", one)
	wantError(t, err, idem.ErrLeaseLost)
}

func TestFailedStepCanBeTriedAgainInTheSameRun(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		var store driver.Driver = stores.Memory(t)
		if g == idem.ExactlyOnce {
			store = newLedger(t)
		}
		op, inner, tries := operationOn(t, store, g), 0, 0
		got, err := idem.Execute(t.Context(), "trip", func(ctx context.Context) (n int, err error) {
			for range 3 {
				n, err = idem.Step(ctx, "charge", func(ctx context.Context) (int, error) {
					_, err := idem.Step(ctx, "inner", func(context.Context) (int, error) { inner++; return 0, nil })
					if tries++; tries < 3 {
						err = errors.Join(err, spy.ErrCut)
					}
					return tries, err
				})
				if err == nil {
					return n, testenv.ErrorOf(idem.Step(ctx, "charge", func(context.Context) (int, error) { return 0, nil }))
				}
			}
			return n, err
		}, idem.On(op))
		want := map[idem.Guarantee]int{idem.AtLeastOnce: 1, idem.AtMostOnce: 1, idem.ExactlyOnce: 3}[g]
		if wantError(t, err, idem.ErrConfig); !strings.Contains(err.Error(), "called twice") || got != 3 || tries != 3 || inner != want {
			t.Errorf("%v: %d, %v; %d tries, the inner step ran %d times", g, got, err, tries, inner)
		}
	}
}

func TestStepIsRefusedWhileItRuns(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	err := idem.Do(t.Context(), "trip", func(ctx context.Context) error {
		for range 2 { // when the inner step is refused, the name of the outer one stays in use
			_, err := idem.Step(ctx, "a", func(context.Context) (int, error) {
				for range 2 {
					if _, err := idem.Step(ctx, "a", func(context.Context) (int, error) { return 1, nil }); err == nil {
						t.Error("the step runs twice at the same time")
					}
				}
				return 0, spy.ErrCut
			})
			if !errors.Is(err, spy.ErrCut) {
				return err
			}
		}
		return nil
	}, idem.On(op))
	testenv.Must(t, err)
}

func TestFinishedStepIsNotRepeatedAfterNotRun(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtMostOnce)
	failed := false
	j := &journey{fail: func(after int) error {
		if after == 0 && !failed {
			failed = true
			return context.DeadlineExceeded
		}
		return nil
	}}
	_, _ = idem.Execute(t.Context(), "trip", j.run, idem.On(op))
	if rec, _, _ := op.Inspect(t.Context(), "trip"); rec.State != driver.StateUncertain {
		t.Fatal(rec.State)
	}
	testenv.Must(t, op.Resolve(t.Context(), "trip", idem.NotRun()))
	if _, err := idem.Execute(t.Context(), "trip", j.run, idem.On(op)); err != nil || j.counts() != [3]int64{1, 1, 1} {
		t.Fatal(err, j.counts())
	}
}

func TestStepsUnderExactlyOnceRunEachTime(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := operationOn(t, l, idem.ExactlyOnce)
	j := &journey{fail: func(after int) error {
		if after == 2 {
			return errDeclined
		}
		return nil
	}}
	for range 2 {
		if _, err := idem.Execute(t.Context(), "trip", j.run, idem.On(op)); !errors.Is(err, errDeclined) {
			t.Fatal(err)
		}
	}
	if j.counts() != [3]int64{2, 2, 2} {
		t.Fatal(j.counts())
	}
}

func TestStepWhoseResultCannotBeStoredDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	narrow := spy.New(t)
	narrow.CompleteHook = func(_ context.Context, do func() error) error {
		if narrow.Completions.Load() == 1 {
			return driver.ErrTooLarge
		}
		return do()
	}

	for limit, op := range map[string]*idem.Operation{
		"of the operation": memoryOperation(t, idem.AtLeastOnce, idem.WithMaxResultSize(100)),
		"of the store":     operationOn(t, narrow, idem.AtLeastOnce),
	} {
		runs := 0
		call := func() error {
			return idem.Do(t.Context(), "trip", func(ctx context.Context) error {
				_, err := idem.Step(ctx, "large", func(context.Context) (string, error) {
					runs++
					return strings.Repeat("x", 1000), nil
				})
				if err != nil {
					return err
				}
				return idem.Transient(spy.ErrCut)
			}, idem.On(op))
		}

		if err := call(); !errors.Is(err, spy.ErrCut) {
			t.Errorf("limit %s: the first call returned %v, want %v", limit, err, spy.ErrCut)
		}
		if e := idemError(t, call(), idem.ErrOutcomeUnknown); !e.Final || runs != 1 {
			t.Errorf("limit %s: got %v after %d runs of the step, want a final error after one", limit, e, runs)
		}
		testenv.Must(t, op.Resolve(t.Context(), "trip", idem.Failed(errDeclined)))
	}
}

func TestStepsHaveNoTombstone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithTombstone(30*24*time.Hour))
		for range 2 {
			err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
				_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
				return errors.Join(err, context.DeadlineExceeded)
			}, idem.On(op))
			if errors.Is(err, idem.ErrKeyExpired) {
				t.Error(err)
			}
			time.Sleep(3 * 24 * time.Hour)
		}
	})
}

func TestDownstreamKeyIsTheSameForEachRunAndDifferentForEachRequest(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	seen := map[string]string{}
	for name, opts := range map[string][]idem.ExecuteOption{
		"alice": {idem.WithScope("alice")}, "bob": {idem.WithScope("bob")}, "nobody": nil,
	} {
		var first [2]string
		for range 2 { // the first run fails
			var keys [2]string
			_ = idem.Do(t.Context(), "1", func(ctx context.Context) error {
				run, _ := idem.FromContext(ctx)
				keys = [2]string{run.DownstreamKey("charge"), run.DownstreamKey("fee")}
				return context.Canceled
			}, append(opts, idem.On(op))...)
			if first == [2]string{} {
				first = keys
			}
			if keys != first {
				t.Errorf("%s: the runs pass on %q and %q, want the same keys", name, first, keys)
			}
		}
		for i, key := range first {
			if other, known := seen[key]; known || key == "" {
				t.Errorf("%s passes on the same key as %s: %q", name, other, key)
			}
			seen[key] = fmt.Sprint(name, i)
		}
	}
}

func TestReconcileFunctionKnowsTheKeyThatTheProviderGot(t *testing.T) {
	t.Parallel()
	charged := ""
	op := memoryOperation(t, idem.AtMostOnce, reconcileAtOnce, idem.WithReconcile(func(ctx context.Context, _ string) (idem.Outcome, error) {
		run, _ := idem.FromContext(ctx)
		if key := run.DownstreamKey("charge"); key != charged {
			t.Errorf("the provider is asked about %q, want %q", key, charged)
		}
		return idem.Succeeded("paid"), nil
	}))
	for range 2 {
		_, _ = idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (string, error) {
			_, err := idem.Step(ctx, "charge", func(ctx context.Context) (int, error) {
				run, _ := idem.FromContext(ctx)
				charged = run.DownstreamKey("charge")
				return 0, context.DeadlineExceeded
			})
			return "", err
		}, idem.On(op))
	}
	if charged == "" {
		t.Error("the function did not run")
	}
}
