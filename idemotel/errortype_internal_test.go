package idemotel

import (
	"fmt"
	"testing"

	"github.com/idem-go/idem"
)

// Dashboards group spans by these values.
func TestErrorTypeOfIdemsOwnErrorsNeverChanges(t *testing.T) {
	t.Parallel()

	for want, err := range map[string]error{
		"*idem.Error":                           fmt.Errorf("refund: %w", &idem.Error{Reason: idem.ErrStore}),
		"*idem.ReplayedError":                   idem.Permanent(&idem.ReplayedError{}),
		"github.com/idem-go/idem.reason":        idem.ErrLeaseLost,
		"github.com/idem-go/idem.pendingReason": idem.ErrPending,
	} {
		if got := errorTypeOf(err).Value.AsString(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
