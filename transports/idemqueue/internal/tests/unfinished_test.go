package tests_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestUnfinishedStepBesideADeclinedOneCountsTowardsTheLimitAsItWouldAlone(t *testing.T) {
	t.Parallel()
	const limit, patience = 3, 10
	for refundErr, want := range map[error]int{errors.New("malformed"): limit, context.DeadlineExceeded: patience} {
		op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
		handle, err := idemqueue.Handler(op, "order", idem.KeyOf(func(m string) string { return m }), func(ctx context.Context, _ string) error {
			_, declined := idem.Step(ctx, "book", func(context.Context) (int, error) { return 0, idem.Permanent(errBroken) })
			_, err := idem.Step(ctx, "refund", func(context.Context) (int, error) { return 0, refundErr })
			return errors.Join(declined, err)
		}, idemqueue.WithMaxFailures(limit))
		testenv.Must(t, err)

		deliveries := 1
		for deliveries < patience && handle(t.Context(), "order-7").Action == idemqueue.Retry {
			deliveries++
		}
		if deliveries != want {
			t.Errorf("%v: got %d deliveries, want %d", refundErr, deliveries, want)
		}
	}
}
