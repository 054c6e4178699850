package idemevent_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
)

func TestListenerThatIsSkippedForAnUnknownOutcomeIsLogged(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	op := stores.Operation(t, "events", stores.Memory(t), idem.AtMostOnce, idem.WithLogger(log.Logger()))
	listen, err := idemevent.Listener(op, "mail", func(context.Context, string) error { return context.DeadlineExceeded },
		idemevent.WithKey(func(id string) (string, error) { return id, nil }))
	testenv.Must(t, err)

	_ = listen(t.Context(), "order-7")
	testenv.Must(t, listen(t.Context(), "order-7"))
	if got := log.Lines("unknown outcome acknowledged", "mail", "order-7"); len(got) != 1 {
		t.Errorf("got the log %q, want one line with the listener and the key", log.Lines())
	}
}
