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
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

var errNoFunds = errors.New("insufficient funds")

func storingDeclines(t *testing.T, d driver.Driver) *idem.Operation {
	t.Helper()
	return stores.Operation(t, "transfers", d, idem.ExactlyOnce,
		idem.ReplayableSentinel("no_funds", errNoFunds), idem.WithFailurePolicy(idem.PolicyCache))
}

func bookThenDecline(ctx context.Context) (receipt, error) {
	_, err := book(ctx)
	return receipt{}, errors.Join(err, errNoFunds)
}

func TestExactlyOnceReturnsADeclineOnlyIfItIsStored(t *testing.T) {
	t.Parallel()
	duplicatePays := func(t *testing.T, l *ledger) transactHook {
		t.Helper()
		return func(do func() (driver.TransactResult, error)) (driver.TransactResult, error) {
			testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "pay-42", book, idem.On(storingDeclines(t, l.Store)))))
			return do()
		}
	}
	always := func(hook transactHook) func(*testing.T, *ledger) transactHook {
		return func(*testing.T, *ledger) transactHook { return hook }
	}
	storeFails := func(func() (driver.TransactResult, error)) (driver.TransactResult, error) {
		return driver.TransactResult{}, driver.ErrBusy
	}

	for name, row := range map[string]struct {
		secondTransaction func(*testing.T, *ledger) transactHook
		first, duplicate  error
		effects           int
	}{
		"stored":         {always(nil), errNoFunds, errNoFunds, 0},
		"lost reply":     {always(committed), errNoFunds, errNoFunds, 0},
		"store fails":    {always(storeFails), idem.ErrStore, nil, 1},
		"duplicate pays": {duplicatePays, nil, nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLedger(t)
			l.hooks = []transactHook{nil, row.secondTransaction(t, l)}
			op := storingDeclines(t, l)
			_, first := idem.Execute(t.Context(), "pay-42", bookThenDecline, idem.On(op))
			_, duplicate := idem.Execute(t.Context(), "pay-42", book, idem.On(op))
			if !errors.Is(first, row.first) || !errors.Is(duplicate, row.duplicate) || errors.Is(first, errNoFunds) != errors.Is(duplicate, errNoFunds) {
				t.Errorf("the calls returned %v and %v, want %v and %v", first, duplicate, row.first, row.duplicate)
			}
			if n := l.effects(t, "pay-42"); n != row.effects {
				t.Errorf("got %d effects, want %d", n, row.effects)
			}
		})
	}
}

func TestCallerThatLeavesBeforeItsDeclineIsStoredIsToldToRetry(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := storingDeclines(t, l)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()

	_, err := idem.Execute(ctx, "pay-42", func(ctx context.Context) (receipt, error) {
		defer leave()
		return bookThenDecline(ctx)
	}, idem.On(op))
	if !errors.Is(err, idem.ErrStore) || errors.Is(err, errNoFunds) {
		t.Errorf("got %v, want ErrStore without the decline", err)
	}
}

// Only the first run is declined, as if a deposit followed it.
func TestRacingCallersOfADeclinedKeyAgree(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.Open(t, name)
		for key := range strings.FieldsSeq("a b c d e") {
			var deposited atomic.Bool
			transfer := func(context.Context) error {
				if !deposited.Swap(true) {
					return errNoFunds
				}
				return nil
			}

			var paid, declined atomic.Int64
			var callers sync.WaitGroup
			for range 4 {
				op := storingDeclines(t, store) // as in separate processes
				callers.Go(func() {
					err := idem.Do(t.Context(), key, transfer, idem.On(op))
					for refusal := new(idem.Error); errors.As(err, &refusal) && refusal.Retryable(); {
						err = idem.Do(t.Context(), key, transfer, idem.On(op), idem.WithWait(day))
					}
					if err == nil {
						paid.Add(1)
					} else if errors.Is(err, errNoFunds) {
						declined.Add(1)
					}
				})
			}
			callers.Wait()
			if paid.Load() != 4 && declined.Load() != 4 {
				t.Errorf("key %s: %d callers were paid and %d were declined, want one answer for all 4", key, paid.Load(), declined.Load())
			}
		}
	})
}

func TestExactlyOnceStoresOnlyDeclaredFailures(t *testing.T) {
	t.Parallel()
	errUnrecognized := errors.New("already captured")
	for name, row := range map[string]struct {
		failure error
		stored  bool
	}{
		"registered":       {errNoFunds, true},
		"marked permanent": {idem.Permanent(errUnrecognized), true},
		"marked transient": {idem.Transient(errNoFunds), false},
		"undeclared":       {errUnrecognized, false},
		"an outage":        {context.DeadlineExceeded, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := storingDeclines(t, newLedger(t))
			first := idem.Do(t.Context(), "pay-42", func(context.Context) error { return row.failure }, idem.On(op))
			duplicate := idem.Do(t.Context(), "pay-42", nothing, idem.On(op))
			if !errors.Is(first, row.failure) || (duplicate != nil) != row.stored {
				t.Errorf("got %v and then %v, want the failure to be stored: %v", first, duplicate, row.stored)
			}
		})
	}
}

// A call whose caller left waits only briefly for the rollback that reports the conflict, so this
// test controls the clock.
func TestDeclineDuringAConflictIsNeitherStoredNorReturned(t *testing.T) {
	t.Parallel()
	for name, rollback := range map[string]time.Duration{"quick rollback": 0, "slow rollback": time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLedger(t)
				l.hooks = []transactHook{func(do func() (driver.TransactResult, error)) (driver.TransactResult, error) {
					defer time.Sleep(rollback)
					return do()
				}}
				op := storingDeclines(t, l)
				ctx, leave := context.WithCancel(t.Context())
				defer leave()

				err := idem.Do(ctx, "pay-42", func(context.Context) error {
					leave() // makes this run the last one
					return fmt.Errorf("%w: %w", errNoFunds, driver.ErrConflict)
				}, idem.On(op))
				if !errors.Is(err, idem.ErrStore) || errors.Is(err, errNoFunds) {
					t.Errorf("got %v, want ErrStore without the decline", err)
				}
				time.Sleep(rollback)
				testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "pay-42", book, idem.On(op))))
			})
		})
	}
}

func TestJoinedCallIgnoresTheFailurePolicy(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	op := storingDeclines(t, l)
	testenv.Must(t, idem.Do(t.Context(), "outer", func(ctx context.Context) error {
		if _, err := idem.Execute(ctx, "inner", bookThenDecline, idem.On(op)); !errors.Is(err, errNoFunds) {
			t.Errorf("the joined call returned %v, want its decline", err)
		}
		return testenv.ErrorOf(idem.Execute(ctx, "inner", book, idem.On(op)))
	}, idem.On(op)))
	if n := l.effects(t, "inner"); n != 1 {
		t.Errorf("got %d effects, want 1", n)
	}
}

func TestStepOnIgnoresTheFailurePolicy(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	transfers, sagas := storingDeclines(t, l), stores.Operation(t, "sagas", l, idem.AtLeastOnce)
	saga := func(transfer func(context.Context) (receipt, error)) error {
		return idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			_, err := idem.StepOn(ctx, transfers, "transfer", transfer)
			return err // sagas doesn't register the decline, so it's retried
		}, idem.On(sagas))
	}
	if first, retry := saga(bookThenDecline), saga(book); !errors.Is(first, errNoFunds) || retry != nil {
		t.Errorf("got %v and then %v, want the decline and then a success", first, retry)
	}
}

func TestDeclineOfAMessageWithoutAKeyTakesNoSecondTransaction(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	decline := func(context.Context, string) error { return idem.Permanent(errNoFunds) }
	handle, err := idemqueue.Handler(storingDeclines(t, l), "transfer", keyIsInput, decline, idemqueue.WithOptionalKey())
	testenv.Must(t, err)
	if d := handle(t.Context(), ""); d.Action != idemqueue.DeadLetter || l.calls != 1 {
		t.Errorf("got %+v after %d transactions, want DeadLetter after 1", d, l.calls)
	}
}

// A transport stores a response as the function's result, which would commit the declined
// function's writes.
func TestRecordsContextIsFalseUnderExactlyOnceWhateverThePolicy(t *testing.T) {
	t.Parallel()
	op := storingDeclines(t, newLedger(t))
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		if inside, outside := op.RecordsContext(ctx, errNoFunds), op.RecordsContext(t.Context(), errNoFunds); inside || outside {
			t.Errorf("got %v inside the function and %v outside, want false", inside, outside)
		}
		return nil
	}, idem.On(op))
}

func TestMiddlewareRejectsPolicyCacheUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	op := storingDeclines(t, newLedger(t))
	_, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "use PolicyRelease") {
		t.Errorf("got %v, want an ErrConfig that recommends PolicyRelease", err)
	}

	op, err = op.With(idem.WithFailurePolicy(idem.PolicyRelease))
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(idemhttp.New(op, idemhttp.WithoutPrincipal())))
}

func TestExactlyOnceNeedsAPolicyForOptionsAboutStoredFailures(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	for _, option := range []idem.OperationOption{idem.ReplayableSentinel("no_funds", errNoFunds), idem.WithFailureRetention(day)} {
		if _, err := idem.New("transfers", l, idem.ExactlyOnce, option); !errors.Is(err, idem.ErrConfig) {
			t.Errorf("without a policy: got %v, want ErrConfig", err)
		}
		for _, policy := range []idem.FailurePolicy{idem.PolicyCache, idem.PolicyRelease} {
			testenv.Must(t, testenv.ErrorOf(idem.New("transfers", l, idem.ExactlyOnce, option, idem.WithFailurePolicy(policy))))
		}
	}
}
