package listings_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// debitUntil is a step that waits until the given time, and then returns end.
func debitUntil(ctx context.Context, endsAt time.Time, end error) (Receipt, error) {
	ask := func(context.Context, string) (Receipt, error) {
		if time.Now().Before(endsAt) {
			return Receipt{}, &idem.Waiting{ID: "debit-1"}
		}
		return Receipt{"debit-1"}, end
	}
	return idem.StepWithLookup(ctx, "debit", cards, ask, func(ctx context.Context, key string) (Receipt, bool, error) {
		receipt, err := ask(ctx, key)
		return receipt, true, err
	})
}

func wrapByID(t *testing.T, op *idem.Operation, name string, f func(context.Context, string) (Receipt, error), opts ...idem.WrapOption) func(context.Context, string) (Receipt, error) {
	t.Helper()
	wrapped, err := idem.Wrap(op, name, idem.KeyOf(strings.Clone), f, append(opts, idem.UntilDone(), idem.WithoutFingerprint())...)
	testenv.Must(t, err)
	return wrapped
}

func resumeHourly(t *testing.T, hours int, ops ...*idem.Operation) {
	t.Helper()
	for range hours {
		time.Sleep(time.Hour)
		for _, op := range ops {
			testenv.Must(t, op.ResumeOnce(t.Context()))
		}
	}
}

func TestCardAfterADebitIsTriedBeforeItIsGivenUp(t *testing.T) {
	t.Parallel()
	wantListings(t, "adapt-a-payment.md", "slowpayments_test.go", "card is due", "time.Since(dueAt)")
	for arrives, want := range map[bool]error{true: nil, false: ErrDeclined} {
		synctest.Test(t, func(t *testing.T) {
			s, failsAt, requests := newCardShop(t), time.Now().Add(5*24*time.Hour), 0
			pay := wrapByID(t, s.payments, "charge", func(ctx context.Context, _ string) (Receipt, error) {
				if receipt, err := debitUntil(ctx, failsAt, ErrDeclined); !errors.Is(err, ErrDeclined) {
					return receipt, err
				}
				dueAt, err := idem.Step(ctx, "card is due", func(context.Context) (time.Time, error) { return time.Now(), nil })
				if err != nil {
					return Receipt{}, err
				}
				send := func(context.Context, string) (Receipt, error) {
					requests++
					if arrives {
						return Receipt{"card-1"}, nil
					}
					return Receipt{}, forgetful.ErrTimeout
				}
				find := func(ctx context.Context, key string) (Receipt, bool, error) {
					receipt, found, err := s.client.Find(ctx, key)
					if err == nil && !found && time.Since(dueAt) > 48*time.Hour {
						err = ErrDeclined
					}
					return receipt, found, err
				}
				return idem.StepWithLookup(ctx, "card", cards, send, find)
			})

			wantError(t, testenv.ErrorOf(pay(t.Context(), "order-7")), idem.ErrPending)
			resumeHourly(t, 8*24, s.payments)
			if _, err := s.payments.ResultOf[Receipt](t.Context(), "charge", "order-7"); !errors.Is(err, want) || requests == 0 {
				t.Errorf("if the request arrives (%t), got %v after %d requests, want %v after at least one", arrives, err, requests, want)
			}
		})
	}
}

// See "Wait in a job or another call" in take-slow-payments.md.
func TestCallerOfAWaitingPaymentRepeatsOnlyTheRequestsOutsideItsSteps(t *testing.T) {
	t.Parallel()
	for _, isJob := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s, endsAt := newCardShop(t), time.Now().Add(5*24*time.Hour)
			pay := wrapByID(t, s.payments, "charge", func(ctx context.Context, _ string) (Receipt, error) { return debitUntil(ctx, endsAt, nil) })
			var inStep, outside, paid atomic.Int32
			caller := func(ctx context.Context, id string) (Receipt, error) {
				outside.Add(1)
				if _, err := idem.Step(ctx, "email", func(context.Context) (int32, error) { return inStep.Add(1), nil }); err != nil {
					return Receipt{}, err
				}
				receipt, err := pay(ctx, id)
				if err == nil {
					paid.Add(1)
				}
				return receipt, err
			}

			callers := stores.Operation(t, "renewals", s.payments.Driver(), idem.AtLeastOnce)
			if isJob {
				enqueue, err := idem.Later(callers, "renew", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) error {
					return testenv.ErrorOf(caller(ctx, id))
				}, idem.WithUniqueKeys(), idem.WithoutFingerprint())
				testenv.Must(t, err)
				testenv.Must(t, enqueue(t.Context(), "order-7"))
			} else {
				wantError(t, testenv.ErrorOf(wrapByID(t, callers, "renew", caller)(t.Context(), "order-7")), idem.ErrPending)
			}
			resumeHourly(t, 6*24, s.payments, callers)
			if inStep.Load() != 1 || outside.Load() < 100 || paid.Load() != 1 {
				t.Errorf("in a job (%t), got %d emails from the step, %d runs, and %d results; want 1, at least 100, and 1",
					isJob, inStep.Load(), outside.Load(), paid.Load())
			}
		})
	}
}

func TestPacedBacklogStaysWithinAVeryLowRateLimit(t *testing.T) {
	t.Parallel()
	wantListings(t, "adapt-a-payment.md", "slowpayments_test.go", "waitForTurn")
	synctest.Test(t, func(t *testing.T) {
		turns := time.Tick(5 * time.Second)
		waitForTurn := func(ctx context.Context) error {
			select {
			case <-turns:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}

		var mu sync.Mutex
		transfers, requestsPerMinute := map[string]int{}, map[int64]int{}
		request := func(key string, newTransfers int) (exists bool) {
			mu.Lock()
			defer mu.Unlock()
			requestsPerMinute[time.Now().Unix()/60]++
			transfers[key] += newTransfers
			return transfers[key] > 0
		}
		send := func(ctx context.Context, key string) (Receipt, error) {
			if err := waitForTurn(ctx); err != nil {
				return Receipt{}, idem.NotAccepted(err)
			}
			request(key, 1)
			return Receipt{key}, nil
		}
		find := func(ctx context.Context, key string) (Receipt, bool, error) {
			if err := waitForTurn(ctx); err != nil {
				return Receipt{}, false, err
			}
			return Receipt{key}, request(key, 0), nil
		}
		s := newCardShop(t)
		pay := wrapByID(t, s.payments, "pay out", func(ctx context.Context, _ string) (Receipt, error) {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			return idem.StepWithLookup(ctx, "pay", idem.Provider{KeyPurpose: "provider", SearchLag: 10 * time.Minute}, send, find)
		}, idem.WithConcurrentResumes(1))

		const payouts = 100 // which take eight minutes at that rate
		var calls sync.WaitGroup
		for i := range payouts {
			calls.Go(func() { _, _ = pay(t.Context(), strconv.Itoa(i)) })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
		defer cancel()
		testenv.Must(t, s.payments.Resume(ctx))
		calls.Wait()

		for i := range payouts {
			if receipt, err := s.payments.ResultOf[Receipt](t.Context(), "pay out", strconv.Itoa(i)); err != nil || transfers[receipt.ID] != 1 {
				t.Fatalf("payout %d: got %v after %d transfers, want one transfer", i, err, transfers[receipt.ID])
			}
		}
		for _, requests := range requestsPerMinute {
			if requests > 13 {
				t.Errorf("got %d requests in a minute, want at most 12 and a saved turn", requests)
			}
		}
	})
}
