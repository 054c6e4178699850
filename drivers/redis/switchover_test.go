package idemredis_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	teststores "github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/stores"
	_ "github.com/idem-go/idem/stores/redis"
)

//nolint:paralleltest // GOMAXPROCS applies to the whole process
func TestStoreOpenedByURLFollowsASwitchoverOnAnyNumberOfCores(t *testing.T) {
	for _, cores := range []int{1, 2, 8} {
		t.Run(fmt.Sprint("GOMAXPROCS=", cores), func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))
			checkSwitchover(t, func(address string) driver.Driver {
				store, err := stores.Open(t.Context(), "redis://"+address, stores.Options{})
				testenv.Must(t, err)
				t.Cleanup(func() { testenv.Must(t, store.Close()) })
				return store.Driver
			})
		})
	}
}

func TestStoreOnTheProgramsClientFollowsASwitchover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		client rueidis.ClientOption
		store  []idemredis.Option
	}{
		"defaults":              {},
		"DisableAutoPipelining": {client: rueidis.ClientOption{DisableAutoPipelining: true}},
		"WithWaitReplicas":      {store: []idemredis.Option{idemredis.WithWaitReplicas(1, patience)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkSwitchover(t, func(address string) driver.Driver {
				c.client.InitAddress = []string{address}
				return setupOn(t, dial(t, c.client), c.store...).Store
			})
		})
	}
}

// checkSwitchover swaps a master and its replica behind one address while callers keep paying.
func checkSwitchover(t *testing.T, open func(address string) driver.Driver) {
	t.Helper()
	replica, master := pair(t)
	address := proxyOf(t, master.addr())
	shop := &busyShop{payments: teststores.Operation(t, "payments", open(address.Addr()), idem.AtLeastOnce)}
	testenv.Must(t, shop.payNewOrders(t.Context()))

	switched := make(chan struct{})
	var load sync.WaitGroup
	load.Go(func() {
		for t.Context().Err() == nil {
			_ = shop.payNewOrders(t.Context()) // these fail while the address leads to a replica
			select {
			case <-switched:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	master.failOverTo(replica)
	address.Redirect(replica.addr())
	close(switched)
	load.Wait()

	// Each refusal closes one connection at random, so it takes several to replace them all.
	for range 10 {
		_ = shop.payNewOrders(t.Context())
	}
	if err := shop.payNewOrders(t.Context()); err != nil {
		t.Fatalf("calls still fail after the switchover: %.300v", err)
	}

	testenv.Must(t, shop.payments.Drain(t.Context()))
	shop.charged.Range(func(order, _ any) bool {
		if err := shop.pay(t.Context(), order.(int64)); err != nil {
			t.Errorf("the retry of order %d returned %v, want its outcome", order, err)
		}
		return true
	})
}

// failOverTo makes the replica the master, and returns once s has become its replica.
func (s *server) failOverTo(replica *server) {
	s.t.Helper()
	former, next := s.dial(), replica.dial()
	do(s.t, next, "CONFIG", "SET", "repl-diskless-sync-delay", "0")
	do(s.t, former, "FAILOVER")
	for client, want := range map[rueidis.Client]string{next: "state=online", former: "master_link_status:up"} {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
			info, err := client.Do(s.t.Context(), client.B().Info().Section("replication").Build()).ToString()
			if strings.Contains(info, want) {
				break
			}
			if time.Now().After(deadline) {
				s.t.Fatalf("got %q, %v; want %s", info, err, want)
			}
		}
	}
}

// busyShop takes payments from 16 callers at once.
type busyShop struct {
	payments  *idem.Operation
	lastOrder atomic.Int64
	charged   sync.Map
}

func (s *busyShop) pay(ctx context.Context, order int64) error {
	return idem.Do(ctx, strconv.FormatInt(order, 10), func(context.Context) error {
		if _, again := s.charged.LoadOrStore(order, true); again {
			return errors.New("the order was charged twice")
		}
		return nil
	}, idem.On(s.payments))
}

func (s *busyShop) payNewOrders(ctx context.Context) error {
	failures := make([]error, 16)
	parallel(len(failures), func(caller int) {
		for range 5 {
			failures[caller] = errors.Join(failures[caller], s.pay(ctx, s.lastOrder.Add(1)))
		}
	})
	return errors.Join(failures...)
}
