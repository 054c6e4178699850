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

var cards = idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour}

type Receipt struct{ ID string }

type Refund struct {
	OrderID, ID, ChargeID string
	Cents                 int
}

// cardClient gives a provider the methods that call-a-provider.md uses.
type cardClient struct{ provider *forgetful.Provider }

func (c cardClient) Refund(_ context.Context, key string, _ Refund) (Receipt, error) {
	id, err := c.provider.Charge(key)
	return Receipt{id}, err
}

func (c cardClient) Find(ctx context.Context, key string) (Receipt, bool, error) {
	id, found, err := c.provider.Find(ctx, key)
	return Receipt{id}, found, err
}

func (c cardClient) FindRefund(ctx context.Context, key string) (Receipt, bool, error) {
	return c.Find(ctx, key)
}

type cardShop struct {
	client   cardClient
	payments *idem.Operation
}

func newCardShop(t *testing.T) cardShop {
	t.Helper()
	return cardShop{cardClient{new(forgetful.Provider)}, stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("declined", ErrDeclined))}
}

// resumeAfter lets an outage pass, and then gives Resume a few hours.
func resumeAfter(t *testing.T, outage time.Duration, op *idem.Operation) {
	t.Helper()
	time.Sleep(outage)
	for range 3 {
		testenv.Must(t, op.ResumeOnce(t.Context()))
		time.Sleep(time.Hour)
	}
}

func TestEachPartialRefundIsPaidOnceAfterTheProviderForgotItsKey(t *testing.T) {
	t.Parallel()
	wantListings(t, "call-a-provider.md", "charge_test.go", "type Refund struct", "s.client.FindRefund")
	synctest.Test(t, func(t *testing.T) {
		s := newCardShop(t)
		sendRefund := func(ctx context.Context, refund Refund) (Receipt, error) {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()

			send := func(ctx context.Context, key string) (Receipt, error) { return s.client.Refund(ctx, key, refund) }
			return idem.StepWithLookup(ctx, "refund", cards, send, s.client.FindRefund)
		}
		key := idem.KeyOf(func(r Refund) string { return idem.JoinKey(r.OrderID, r.ID) })
		refundOnce, err := idem.Wrap(s.payments, "refund", key, sendRefund,
			idem.UntilDone(), idem.WithInputFingerprint("ChargeID", "Cents"))
		testenv.Must(t, err)

		first, second := Refund{"order-7", "1", "ch_1", 200}, Refund{"order-7", "2", "ch_1", 200}
		wantError(t, testenv.ErrorOf(refundOnce(t.Context(), first)), idem.ErrPending)
		resumeAfter(t, forgetful.LateRetry, s.payments)
		testenv.Must(t, testenv.ErrorOf(s.payments.ResultOf[Receipt](t.Context(), "refund", idem.JoinKey("order-7", "1"))))
		for _, refund := range []Refund{first, second, second} {
			testenv.Must(t, testenv.ErrorOf(refundOnce(t.Context(), refund)))
		}
		s.client.provider.WantCharges(t, 2)
	})
}

func TestOldOrderIsGivenUpOnlyIfItWasNotCharged(t *testing.T) {
	t.Parallel()
	wantListings(t, "adapt-a-payment.md", "charge_test.go", "time.Since(dueAt)")
	type PlacedOrder struct {
		ID       string
		PlacedAt time.Time
	}
	for arrives, want := range map[bool]error{true: nil, false: ErrDeclined} {
		synctest.Test(t, func(t *testing.T) {
			s := newCardShop(t)
			charge := func(ctx context.Context, order PlacedOrder) (Receipt, error) {
				dueAt := order.PlacedAt
				send := func(_ context.Context, key string) (Receipt, error) {
					if arrives {
						_, _ = s.client.provider.Charge(key)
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
				return idem.StepWithLookup(ctx, "charge", cards, send, find)
			}
			pay, err := idem.Wrap(s.payments, "charge", idem.KeyOf(func(o PlacedOrder) string { return o.ID }), charge, idem.UntilDone(), idem.WithoutFingerprint())
			testenv.Must(t, err)

			wantError(t, testenv.ErrorOf(pay(t.Context(), PlacedOrder{"order-7", time.Now()})), idem.ErrPending)
			resumeAfter(t, forgetful.LateRetry, s.payments)
			if _, err := s.payments.ResultOf[Receipt](t.Context(), "charge", "order-7"); !errors.Is(err, want) {
				t.Errorf("if the request arrives (%t), got %v, want %v", arrives, err, want)
			}
		})
	}
}

// The manual recommended this before idem.Waiting existed.
func TestProcessingPaymentThatReturnsAnOrdinaryErrorEndsWithinTheWindow(t *testing.T) {
	t.Parallel()
	errProcessing := errors.New("the payment is processing")
	for _, fetches := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s, succeedsAt := newCardShop(t), time.Now().Add(time.Hour)
			fetch := func(context.Context, string) (Receipt, bool, error) {
				if time.Now().Before(succeedsAt) {
					return Receipt{}, false, errProcessing
				}
				return Receipt{"ch_1"}, true, nil
			}
			send := func(ctx context.Context, key string) (Receipt, error) {
				if !fetches {
					return Receipt{}, errProcessing // the provider replays its first response
				}
				receipt, _, err := fetch(ctx, key)
				return receipt, err
			}
			pay, err := idem.Wrap(s.payments, "charge", idem.KeyOf(func(id string) string { return id }),
				func(ctx context.Context, _ string) (Receipt, error) {
					return idem.StepWithLookup(ctx, "charge", cards, send, fetch)
				}, idem.UntilDone())
			testenv.Must(t, err)

			wantError(t, testenv.ErrorOf(pay(t.Context(), "order-7")), idem.ErrPending)
			resumeAfter(t, 0, s.payments)
			if _, err := s.payments.ResultOf[Receipt](t.Context(), "charge", "order-7"); err != nil {
				t.Errorf("if Charge fetches the payment (%t), got %v, want it paid", fetches, err)
			}
		})
	}
}
