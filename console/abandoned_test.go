package console_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestAbandonedChargeIsShownWithItsExpiry(t *testing.T) {
	t.Parallel()
	const window = time.Millisecond
	d := stores.Memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithRerunWindow(window), idem.WithRetention(30*24*time.Hour))
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		attempt, _ := idem.FromContext(ctx)
		_ = attempt.StepKey("charge")
		return context.DeadlineExceeded
	}, idem.On(op))
	time.Sleep(2 * window)

	s := open(t, d)
	overview := s.get("")
	if want := "expires in 29 days"; !overview.says(want) {
		t.Errorf("got %s\nwant %q", overview.body, want)
	}
	if p, want := s.get(overview.linkTo(t, "key=pay-42")), "Settle it within 29 days"; !p.says(want) {
		t.Errorf("got %s\nwant %q", p.body, want)
	}
}
