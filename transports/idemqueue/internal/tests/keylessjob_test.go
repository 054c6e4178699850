package tests_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestMessageWithoutAKeyCanStoreAJob(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		store := allstores.Open(t, testenv.SQLite)
		events := stores.Operation(t, "events", store, idem.AtLeastOnce)
		var sent atomic.Int64
		announce, err := idem.Later(events, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error {
			sent.Add(1)
			return nil
		})
		testenv.Must(t, err)
		handle, err := idemqueue.Handler(stores.Operation(t, "orders", store, g), "ship", keyOf,
			func(ctx context.Context, _ message) error { return announce(ctx, "1001") }, idemqueue.WithOptionalKey(), byCents)
		testenv.Must(t, err)

		d := handle(t.Context(), message{})
		testenv.Must(t, events.Drain(t.Context()))
		if d.Action != idemqueue.Ack || sent.Load() != 1 {
			t.Errorf("%v: got %+v and %d events, want Ack and one event", g, d, sent.Load())
		}
	}
}
