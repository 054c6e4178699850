package console_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOverviewCountsWaitingCallsWithoutListingThemAsStuck(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	op := stores.Operation(t, "events", d, idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return errors.New("the broker is down")
	})
	testenv.Must(t, err)
	for _, id := range []string{"event-1", "event-2"} {
		testenv.Must(t, publish(t.Context(), id))
	}
	testenv.Must(t, op.Drain(t.Context()))

	p := open(t, d).get("")
	if !p.says("without an outcome: 2.") || !p.says("The oldest was stored") || p.says("event-1") {
		t.Errorf("want the number of waiting calls and none of their keys, but got %s", p.body)
	}
	if p = open(t, d).get("records?status=waiting"); !p.says("event-1") || !p.says("event-2") {
		t.Errorf("the list of waiting calls is %s", p.body)
	}
}
