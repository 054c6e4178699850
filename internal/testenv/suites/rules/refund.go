package rules

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// RefundSaga is a handler whose booking is declined, and whose refund times out twice. It returns
// both errors.
type RefundSaga struct {
	Operation *idem.Operation // the decline is registered with it

	decline error
	refunds int // how often the refund was tried
}

// NewRefundSaga returns a saga whose booking fails with the given error.
func NewRefundSaga(t *testing.T, decline error) *RefundSaga {
	t.Helper()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.ReplayableSentinel("declined", decline))
	return &RefundSaga{Operation: op, decline: decline}
}

// Run is the function of the handler.
func (s *RefundSaga) Run(ctx context.Context) error {
	_, bookErr := idem.Step(ctx, "book", func(context.Context) (int, error) { return 0, s.decline })
	_, refundErr := idem.Step(ctx, "refund", func(context.Context) (int, error) {
		s.refunds++
		if s.refunds <= 2 {
			return 0, context.DeadlineExceeded
		}
		return 0, nil
	})
	return errors.Join(bookErr, refundErr)
}

// Check calls send several times, and fails the test unless the refund is repeated until it
// succeeds.
func (s *RefundSaga) Check(t *testing.T, send func()) {
	t.Helper()
	for range 4 {
		send()
	}
	if s.refunds != 3 {
		t.Errorf("the refund was tried %d times, want 3", s.refunds)
	}
}
