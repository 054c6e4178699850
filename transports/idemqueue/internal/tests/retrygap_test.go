package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/internal/delivery"
)

func TestStepLastsOnlyUntilTheQueueStopsRetrying(t *testing.T) {
	t.Parallel()
	down := idem.Transient(errors.New("the warehouse is down"))
	invalid := errors.New("no such product")
	canceled := idem.Transient(errors.New("canceled"))
	snoozed := idem.Transient(errors.New("snoozed"))
	for name, job := range map[string]struct {
		attempts int
		unit     time.Duration // attempt n is retried after n⁴ of these
		last     error
	}{
		"out of attempts":            {25, time.Second, down},
		"deleted after fast retries": {24, time.Millisecond, down},
		"canceled":                   {24, time.Second, canceled},
		"snoozed":                    {24, time.Second, snoozed},
		"dead letter":                {24, time.Second, idem.Permanent(invalid)},
		"too many failures":          {24, time.Second, invalid},
	} {
		synctest.Test(t, func(t *testing.T) {
			charges := 0
			handle, err := idemqueue.Handler(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), "job",
				func(error) (string, error) { return "order-7", nil },
				func(ctx context.Context, result error) error {
					_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) {
						charges++
						return charges, nil
					})
					testenv.Must(t, err)
					return result
				}, idemqueue.WithMaxFailures(2), idem.WithoutFingerprint())
			testenv.Must(t, err)
			attempt := func(n int, result error) {
				handle(delivery.WithMessage(t.Context(), delivery.Message{
					Rejected:  func(err error) bool { return errors.Is(err, canceled) },
					Postponed: func(err error) bool { return errors.Is(err, snoozed) },
					RetryGap:  delivery.DefaultRetryGap(n, 25),
				}), result)
			}

			for n := 1; n < job.attempts; n++ {
				if n == 20 {
					attempt(n, invalid) // one short of the limit
				} else {
					attempt(n, down)
				}
				time.Sleep(time.Duration(n*n*n*n) * job.unit)
			}
			attempt(job.attempts, job.last)
			firstJobCharges := charges
			time.Sleep(25 * time.Hour)
			attempt(1, nil)
			if firstJobCharges != 1 || charges != 2 {
				t.Errorf("%s: two jobs charged %d and %d times, want once each", name, firstJobCharges, charges-firstJobCharges)
			}
		})
	}
}
