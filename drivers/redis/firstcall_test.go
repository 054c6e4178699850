package idemredis_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFailoverBeforeTheFirstCallIsOnlyAnOutage(t *testing.T) {
	t.Parallel()
	replica, master := pair(t)
	address := proxyOf(t, master.addr())
	store := setupOn(t, dial(t, rueidis.ClientOption{InitAddress: []string{address.Addr()}})).Store
	payments, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	testenv.Must(t, err)
	shop := &busyShop{payments: payments}

	master.failOverTo(replica)
	if err := shop.pay(t.Context(), 1); !errors.Is(err, idem.ErrStore) || errors.Is(err, idem.ErrConfig) {
		t.Fatalf("while the address leads to a replica, got %v, want only ErrStore", err)
	}

	address.Redirect(replica.addr())
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		testenv.Must(t, payments.Drain(t.Context())) // revoking a failed call's claim holds the key for a moment
		err := shop.pay(t.Context(), 1)
		if err == nil {
			break
		}
		if !errors.Is(err, idem.ErrStore) || time.Now().After(deadline) {
			t.Fatalf("after the address moved, got %v", err)
		}
	}
	testenv.Must(t, payments.Drain(t.Context()))
}
