package tests_test

import (
	"errors"
	"testing"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestNoJobIsRetriedInAStoreThatCallsDoNotUse(t *testing.T) {
	t.Parallel()
	for _, place := range []string{moving.Away, moving.Incomplete} {
		d := stores.Memory(t)
		o := newOutbox(t, d)
		o.call("declined", errDeclined)
		o.call("waiting", errBrokerDown)
		sign := claimKey(t, d, moving.SignKey("events"), rerunnable)
		finishAs(t, d, sign, []byte(`{"place":"`+place+`"}`))

		_, ofLetters := o.RetryDeadLetters(t.Context(), deadLettersOf(t, o.Store), why)
		_, ofWaiting := o.RetryAll(t.Context(), "events", "publish", why)
		for i, err := range []error{ofLetters, ofWaiting, o.Retry(t.Context(), o.show("waiting"), why)} {
			if !errors.Is(err, admin.ErrMoved) {
				t.Errorf("with the sign %q, retry %d returned %v, want ErrMoved", place, i, err)
			}
		}
		if place == moving.Incomplete {
			testenv.Must(t, o.Forget(t.Context(), o.show("declined"), why))
		}
	}
}
