package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const shedAfter = 100 * time.Millisecond

var formerKeyWithPrefix = idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return "old-" + key, scopes })

// shedder is an operation with WithLoadShedding, whose gate a test can fill.
type shedder struct {
	*idem.Operation

	store overload.Store
	log   testenv.Log
}

func newShedder(t *testing.T, g idem.Guarantee, opts ...idem.OperationOption) *shedder {
	t.Helper()
	s := &shedder{store: overload.NewStore(t)}
	var store driver.Driver = s.store
	if g == idem.ExactlyOnce {
		store = jammableTransactions{inMemoryTransactions{s.store.Driver}, s.store}
	}
	s.Operation = stores.Operation(t, "payments", store, g, append(opts, idem.WithLoadShedding(shedAfter), idem.WithLogger(s.log.Logger()))...)
	return s
}

// jammableTransactions lets [overload.Jam] fill the gate of an ExactlyOnce operation.
type jammableTransactions struct {
	inMemoryTransactions

	store overload.Store
}

func (s jammableTransactions) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	s.store.DelayIfJamming(p.Claim.Key)
	return s.inMemoryTransactions.Transact(ctx, p, fn)
}

func (s *shedder) do(ctx context.Context, key string, opts ...idem.ExecuteOption) error {
	return idem.Do(ctx, key, nothing, append(opts, idem.On(s.Operation))...)
}

// wantNoWait fails the test unless call succeeds without any time passing.
func wantNoWait(t *testing.T, call func() error) {
	t.Helper()
	began := time.Now()
	if err := call(); err != nil || time.Since(began) != 0 {
		t.Errorf("got %v after %v, want an immediate success", err, time.Since(began))
	}
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, test)
	})
}

func TestRefusedCallSendsNothingAndItsRetryRunsOnce(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		options   []idem.OperationOption
		call      []idem.ExecuteOption
	}{
		"AtLeastOnce":   {guarantee: idem.AtLeastOnce},
		"AtMostOnce":    {guarantee: idem.AtMostOnce},
		"ExactlyOnce":   {guarantee: idem.ExactlyOnce},
		"rerun window":  {guarantee: idem.AtLeastOnce, options: []idem.OperationOption{idem.WithRerunWindow(time.Hour)}},
		"former key":    {guarantee: idem.AtMostOnce, call: []idem.ExecuteOption{formerKeyWithPrefix}},
		"WithWait":      {guarantee: idem.AtMostOnce, call: []idem.ExecuteOption{idem.WithWait(time.Minute)}},
		"WithoutCancel": {guarantee: idem.AtMostOnce, call: []idem.ExecuteOption{idem.WithoutCancel()}},
	} {
		inBubble(t, name, func(t *testing.T) {
			t.Helper()
			s := newShedder(t, row.guarantee, row.options...)
			runs := 0
			pay := func() error {
				return idem.Do(t.Context(), "pay-42", func(context.Context) error { runs++; return nil }, append(row.call, idem.On(s.Operation))...)
			}

			waitForJam := overload.Jam(t, s.Operation)
			began := time.Now()
			overload.WantRefusal(t, pay())
			if took, sent := time.Since(began), s.store.Claims.Load()+s.store.Releases.Load(); took != shedAfter || sent != 0 || runs != 0 {
				t.Errorf("got %d requests and %d runs after %v, want none after %v", sent, runs, took, shedAfter)
			}

			waitForJam()
			testenv.Must(t, errors.Join(pay(), pay()))
			if runs != 1 {
				t.Errorf("got %d runs after two retries, want 1", runs)
			}
		})
	}
}

func TestRefusedJobIsNotEnqueued(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		events := newOutbox(t, overload.NewStore(t), idem.WithLoadShedding(shedAfter))
		waitForJam := overload.Jam(t, events.op)
		overload.WantRefusal(t, events.publish(t.Context(), "refused"))
		waitForJam()

		testenv.Must(t, events.publish(t.Context(), "accepted"))
		testenv.Must(t, events.op.Drain(t.Context()))
		testenv.Must(t, events.op.ResumeOnce(t.Context()))
		if got := fmt.Sprint(events.sent); got != "[accepted]" {
			t.Errorf("got the events %s, want only the accepted one", got)
		}
	})
}

func TestWorkThatAFunctionBeganIsNeverHeldBack(t *testing.T) {
	t.Parallel()
	for name, work := range map[string]func(ctx context.Context, s *shedder, enqueue func(context.Context, string) error) error{
		"outcome": func(context.Context, *shedder, func(context.Context, string) error) error { return nil },
		"step": func(ctx context.Context, _ *shedder, _ func(context.Context, string) error) error {
			return testenv.ErrorOf(idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil }))
		},
		"nested call": func(ctx context.Context, s *shedder, _ func(context.Context, string) error) error {
			return s.do(ctx, "inner")
		},
		"nested call with a former key": func(ctx context.Context, s *shedder, _ func(context.Context, string) error) error {
			return s.do(ctx, "inner", formerKeyWithPrefix)
		},
		"nested call with a router's own context": func(ctx context.Context, s *shedder, _ func(context.Context, string) error) error {
			return s.do(routersOwn(ctx), "inner")
		},
		"job": func(ctx context.Context, _ *shedder, enqueue func(context.Context, string) error) error {
			return enqueue(ctx, "receipt")
		},
	} {
		inBubble(t, name, func(t *testing.T) {
			t.Helper()
			s := newShedder(t, idem.AtLeastOnce)
			enqueue, err := idem.Later(s.Operation, "send", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })
			testenv.Must(t, err)

			wantNoWait(t, func() error {
				res, err := idem.ExecuteResult(t.Context(), "outer", func(ctx context.Context) (int, error) {
					overload.Jam(t, s.Operation)
					return 0, work(ctx, s, enqueue)
				}, idem.On(s.Operation))
				if !res.Recorded {
					t.Error("the outcome wasn't recorded")
				}
				return err
			})
			overload.WantRefusal(t, s.do(t.Context(), "new"))
		})
	}
}

func TestRenewalsAreNeverHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		testenv.Must(t, idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			waitForJam := overload.Jam(t, s.Operation)
			waitForJam()
			return ctx.Err()
		}, idem.On(s.Operation), idem.WithLeaseTTL(overload.JamTime/4)))
	})
}

func TestCallAfterACommitIsNeverHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		emails, orders := newShedder(t, idem.AtLeastOnce), newShedder(t, idem.ExactlyOnce)
		overload.Jam(t, emails.Operation)
		sent := errors.New("the hook didn't run")
		wantNoWait(t, func() error {
			err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
				return idem.AfterCommit(ctx, func(ctx context.Context) { sent = emails.do(ctx, "receipt-7") })
			}, idem.On(orders.Operation))
			return errors.Join(err, sent)
		})
	})
}

func TestJobsAndResumedCallsAreNeverHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		events := newOutbox(t, overload.NewStore(t), idem.WithLoadShedding(shedAfter))
		failure := context.DeadlineExceeded
		finished := false
		pay, err := idem.Wrap(events.op, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
			if _, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil }); err != nil {
				return 0, err
			}
			finished = failure == nil
			return 0, failure
		}, idem.Resumable())
		testenv.Must(t, err)
		events.failWith(failure)
		testenv.Must(t, events.publish(t.Context(), "paid"))
		if _, err := pay(t.Context(), "order-7"); !errors.Is(err, failure) {
			t.Fatalf("got %v, want the function's timeout", err)
		}
		time.Sleep(time.Hour)

		failure = nil
		events.failWith(nil)
		overload.Jam(t, events.op)
		wantNoWait(t, func() error { return events.op.ResumeOnce(t.Context()) })
		if !finished || len(events.sent) != 1 {
			t.Errorf("the call finished: %t, and the job sent %q; want both done", finished, events.sent)
		}
	})
}

func TestOperatorsAndCachedOutcomesAreNeverHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtMostOnce, idem.WithLocalCache(10))
		testenv.Must(t, s.do(t.Context(), "paid"))
		_ = idem.Do(t.Context(), "unknown", func(context.Context) error { return context.DeadlineExceeded }, idem.On(s.Operation))
		moved, err := s.With(formerKeyWithPrefix)
		testenv.Must(t, err)

		overload.Jam(t, s.Operation)
		wantNoWait(t, func() error { return s.do(t.Context(), "paid") })
		wantNoWait(t, func() error {
			_, _, err := moved.Inspect(t.Context(), "unknown")
			return err
		})
		wantNoWait(t, func() error { return s.Resolve(t.Context(), "unknown", idem.NotRun()) })
		wantNoWait(t, func() error { return s.Forget(t.Context(), "paid") })
	})
}

func TestAdmittedDuplicateKeepsWaitingForItsOutcome(t *testing.T) {
	t.Parallel()
	for name, runsHere := range map[string]bool{"follower": true, "poller": false} {
		inBubble(t, name, func(t *testing.T) {
			t.Helper()
			s := newShedder(t, idem.AtLeastOnce)
			first := s.Operation
			if !runsHere {
				first = stores.Operation(t, "payments", s.store, idem.AtLeastOnce)
			}
			var calls sync.WaitGroup
			defer calls.Wait()
			calls.Go(func() {
				_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { time.Sleep(time.Second); return nil }, idem.On(first))
			})
			synctest.Wait()

			duplicate := func() {
				if err := s.do(t.Context(), "pay-42", idem.WithWait(2*time.Second)); err != nil {
					t.Errorf("got %v, want the first call's outcome", err)
				}
			}
			calls.Go(duplicate)
			synctest.Wait()
			overload.Jam(t, s.Operation)
			calls.Go(duplicate) // it follows a call in this process, so it needs no room
		})
	}
}

func TestCallWithAFormerKeyPassesTheGateOnlyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		// The first claim stores the former key's marker, so the call's own claim finds the gate
		// full.
		s.store.ClaimHooks = []spy.Hook{func(_ context.Context, send func() error) error {
			overload.Jam(t, s.Operation)
			return send()
		}}
		wantNoWait(t, func() error { return s.do(t.Context(), "pay-42", formerKeyWithPrefix) })
	})
}

func TestNestedCallDoesNotShareTheRefusalOfAQueuedDuplicate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ledger, charges := newShedder(t, idem.AtLeastOnce), newShedder(t, idem.AtMostOnce)
		overload.Jam(t, ledger.Operation)
		var queued sync.WaitGroup
		defer queued.Wait()
		queued.Go(func() { _ = ledger.do(t.Context(), "pay-42") })
		synctest.Wait()

		wantNoWait(t, func() error {
			return idem.Do(t.Context(), "pay-42", func(ctx context.Context) error { return ledger.do(ctx, "pay-42") }, idem.On(charges.Operation))
		})
	})
}

func TestRefusalIsNeverStoredAsAnOuterFunctionsOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ledger := newShedder(t, idem.AtLeastOnce)
		overload.Jam(t, ledger.Operation)
		outer := memoryOperation(t, idem.AtLeastOnce)
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(context.Context) (int, error) {
			return 0, idem.Permanent(ledger.do(t.Context(), "entry-42")) // the function lost its context
		}, idem.On(outer))
		if !errors.Is(err, idem.ErrOverloaded) || res.Recorded || !res.Ran {
			t.Errorf("got %v with %+v, want a refusal from a function that ran, and no stored outcome", err, res.Info)
		}
	})
}

func TestOnlyADeadlineThatPassesAtTheGateIsARefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		overload.Jam(t, s.Operation)

		canceled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(shedAfter/2, cancel)
		if err := s.do(canceled, "left"); errors.Is(err, idem.ErrOverloaded) || !errors.Is(err, context.Canceled) {
			t.Errorf("a caller that left got %v, want only its cancellation", err)
		}
		s.log.WantLines(t, 0, "refusing calls")

		short, cancel := context.WithTimeout(t.Context(), shedAfter/2)
		defer cancel()
		if err := s.do(short, "late"); !errors.Is(err, idem.ErrOverloaded) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call whose deadline passed got %v, want a refusal and its deadline", err)
		}
		// Otherwise, a loop that retries refusals would never end.
		for _, opts := range [][]idem.ExecuteOption{nil, {formerKeyWithPrefix}} {
			if err := s.do(short, "late", opts...); errors.Is(err, idem.ErrOverloaded) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a call after its deadline got %v, want only that deadline", err)
			}
		}
	})
}

func TestDrainWaitsForAnUncancelableCallAtTheGate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtMostOnce)
		overload.Jam(t, s.Operation)
		time.Sleep(overload.JamTime - shedAfter/2)

		finished := make(chan struct{})
		go func() {
			_ = idem.Do(t.Context(), "pay-42", func(context.Context) error {
				time.Sleep(time.Second)
				close(finished)
				return nil
			}, idem.On(s.Operation), idem.WithoutCancel())
		}()
		synctest.Wait()
		testenv.Must(t, s.Drain(t.Context()))
		select {
		case <-finished:
		default:
			t.Error("Drain returned before the function finished")
			<-finished
		}
	})
}

func TestRefusalsAreLoggedOncePerPeriodWithALink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		for period := 1; period <= 2; period++ {
			overload.Jam(t, s.Operation)
			for range 5 {
				overload.WantRefusal(t, s.do(t.Context(), "pay-42"))
			}
			s.log.WantLines(t, period, "refusing calls", "operation=payments", "store-failures.md#if-calls-are-refused")
			time.Sleep(time.Minute)
		}
	})
}

// batchingStore wants to know about waiting calls, as a SQL store does.
type batchingStore struct {
	overload.Store
	traits.Holder
}

func TestStoreLearnsOfCallsThatWaitAtTheGate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		waits := 0
		store := batchingStore{overload.NewStore(t), traits.NewHolder(traits.Traits{ExpectCrowd: func() { waits++ }})}
		op := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))
		testenv.Must(t, idem.Do(t.Context(), "admitted", nothing, idem.On(op)))
		overload.Jam(t, op)
		overload.WantRefusal(t, idem.Do(t.Context(), "waited", nothing, idem.On(op)))
		if waits != 1 {
			t.Errorf("the store learned of %d waiting calls, want 1", waits)
		}
	})
}

func TestCallThatJoinsATransactionIsNeverHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.ExactlyOnce)
		overload.Jam(t, s.Operation)
		wantNoWait(t, func() error { return s.do(context.WithValue(t.Context(), driver.TransactionKey{}, new(int)), "pay-42") })
	})
}

// transactionFindingStore recognizes a transaction that the program began with the store's client,
// as the MongoDB driver does.
type transactionFindingStore struct{ jammableTransactions }

type clientSessionKey struct{}

func (transactionFindingStore) FindTransaction(ctx context.Context) context.Context {
	if session := ctx.Value(clientSessionKey{}); session != nil {
		return context.WithValue(ctx, driver.TransactionKey{}, session)
	}
	return ctx
}

func TestCallInATransactionThatOnlyTheDriverSeesIsNeverHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := overload.NewStore(t)
		op := stores.Operation(t, "payments", transactionFindingStore{jammableTransactions{inMemoryTransactions{store.Driver}, store}},
			idem.ExactlyOnce, idem.WithLoadShedding(shedAfter))
		overload.Jam(t, op)
		inSession := context.WithValue(t.Context(), clientSessionKey{}, new(int))
		wantNoWait(t, func() error { return idem.Do(inSession, "pay-42", nothing, idem.On(op)) })
		wantNoWait(t, func() error { return idem.Do(inSession, "pay-43", nothing, idem.On(op), formerKeyWithPrefix) })
	})
}

func TestLoadSheddingIsRefusedWhereItCouldNotWork(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		d       time.Duration
		option  idem.Option
		message string
	}{
		"WithFailOpen": {time.Second, idem.WithFailOpen(), "remove one of them"},
		"short lease":  {time.Second, idem.WithLeaseTTL(10*time.Second - time.Millisecond), "a lease of at least 10s"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := memoryOperation(t, idem.AtLeastOnce, idem.WithLoadShedding(row.d))
			for _, err := range []error{
				testenv.ErrorOf(idem.New("payments", stores.Memory(t), idem.AtLeastOnce, idem.WithLoadShedding(row.d), row.option)),
				testenv.ErrorOf(idem.New("payments", stores.Memory(t), idem.AtLeastOnce, row.option, idem.WithLoadShedding(row.d))),
				testenv.ErrorOf(op.With(row.option)),
				idem.Do(t.Context(), "pay-42", nothing, idem.On(op), row.option),
			} {
				wantError(t, err, idem.ErrConfig)
				testenv.WantMessage(t, err, "WithLoadShedding", row.message)
			}
		})
	}
}

func TestLoadSheddingAcceptsUpToThreeSecondsAndATenthOfTheLease(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		d, lease time.Duration
		message  string // empty if d is accepted
	}{
		{time.Second, 10 * time.Second, ""},
		{3 * time.Second, idem.DefaultLeaseTTL, ""},
		{3*time.Second + time.Millisecond, 5 * time.Minute, "use at most 3s"},
		{5 * time.Second, 10 * time.Second, "use at most 1s"},
		{0, idem.DefaultLeaseTTL, "at least 1ms"},
		{1, idem.DefaultLeaseTTL, "did you mean 1*time.Second?"},
	} {
		_, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce, idem.WithLoadShedding(row.d), idem.WithLeaseTTL(row.lease))
		if row.message == "" {
			testenv.Must(t, err)
			continue
		}
		wantError(t, err, idem.ErrConfig)
		testenv.WantMessage(t, err, row.message)
	}
}
