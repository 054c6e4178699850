package recipes_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestReleasedSagaContinuesOnlyIfItWasNotSettled(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		orders := idem.On(p.op("orders", idem.AtLeastOnce, idem.WithRetention(30*day)))
		stuck := errors.New("the charge can't be read")
		var shipped []string
		order := func(key string) (string, error) {
			return idem.Execute(p.ctx, key, func(ctx context.Context) (string, error) {
				_, err := idem.Step(ctx, "charge", func(ctx context.Context) (string, error) { return s.bank.pay(stepKey(ctx), key) })
				if err := errors.Join(err, stuck); err != nil {
					return "", err
				}
				shipped = append(shipped, key)
				return "shipped", nil
			}, orders)
		}
		keys := []string{"canceled", "done", "open"}
		for _, key := range keys {
			expect(t, "the first request", testenv.ErrorOf(order(key)), stuck)
		}

		s.passAndPurge(pause)
		expect(t, "released keys", slices.Sorted(slices.Values(s.listed("released"))), keys)
		s.resolveKey("canceled", "--failed", "refunded")
		s.resolveKey("done", "--succeeded", `"shipped manually"`, "--no-check")
		stuck = nil

		s.passAndPurge(pause)
		expect(t, "the canceled order", testenv.ErrorOf(order("canceled")), "refunded")
		expect(t, "the finished order", must(order("done")), "shipped manually")
		expect(t, "the open order", must(order("open")), "shipped")
		expect(t, "shipments", shipped, "[open]")
		expect(t, "charges", s.bank.charges(), "canceled, done, open")
	})
}

func TestCronJobCanAddTriesOnlyInAPeriodWithTheLongerRetention(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	var billed []string
	try := func(month string, opts ...idem.OperationOption) {
		testenv.Must(t, idem.Do(p.ctx, month, func(context.Context) error {
			billed = append(billed, month)
			return nil
		}, idem.On(p.op("invoices", idem.AtLeastOnce, opts...))))
	}
	tryWeekly := func(month string) {
		for range 4 {
			try(month, idem.WithRetention(62*day))
			s.passAndPurge(7 * day)
		}
	}

	try("May")
	tryWeekly("May")
	tryWeekly("June")
	expect(t, "bills if tries are added during May", billed, "[May May June]")
}
