package main

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestConcurrentOrdersOnTwoServersEachHaveTheirOwnCharge(t *testing.T) {
	t.Parallel()
	const orders = 8
	file := filepath.Join(t.TempDir(), "payments.db")
	var servers [2]*server
	var sentKeys sync.Map
	for i := range servers {
		s, err := newServer(t.Context(), "a server that doesn't crash", file, time.Hour)
		testenv.Must(t, err)
		s.finished = make(chan struct{}, orders)
		s.send = func(_ context.Context, _, key, request string) (string, error) {
			if earlier, isShared := sentKeys.LoadOrStore(key, request); isShared && earlier != request {
				t.Errorf("%q and %q were sent with the same key", earlier, request)
			}
			return request, nil
		}
		s.charge = func(ctx context.Context, key string, o Order) (string, error) {
			return s.send(ctx, "charge", key, fmt.Sprintf("charges %d cents for %s", o.Cents, o.ID))
		}
		servers[i] = s
	}

	var clients sync.WaitGroup
	for i := range orders {
		clients.Go(func() {
			o := Order{ID: fmt.Sprint("order-", i), Cents: 100 + i}
			got, err := servers[i%2].payOnce(t.Context(), o)
			if want := fmt.Sprintf("paid with charges %d cents for %s", o.Cents, o.ID); got != want || err != nil {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
		})
	}
	clients.Wait()
}
