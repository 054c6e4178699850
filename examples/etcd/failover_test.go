package etcddriver_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/conformance/kvtest"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	etcddriver "github.com/idem-go/idem/examples/etcd"
	"github.com/idem-go/idem/examples/etcd/etcdtest"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

// Three processes, whose clocks differ, call the same keys until the cluster has recovered.
func TestAtMostOnceFunctionsRunOnceAlthoughTheLeaderIsKilled(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, 3)

	var operations []*idem.Operation
	for process := range 3 {
		clock := func() time.Time { return time.Now().Add(time.Duration(process) * time.Second / 2) }
		store, err := idemkv.New(etcddriver.New(cluster.ClientOfAll(), "idem/"), idemkv.WithClock(clock), idemkv.WithClockSkew(time.Second))
		testenv.Must(t, err)
		op, err := idem.New("payments", store, idem.AtMostOnce, idem.WithLeaseTTL(time.Hour), idem.WithMaxLease(time.Hour),
			idem.WithLogger(slog.New(slog.DiscardHandler)))
		testenv.Must(t, err)
		operations = append(operations, op)
	}

	var runs sync.Map
	pay := func(op *idem.Operation, order int) error {
		key := fmt.Sprint("order-", order)
		receipt, err := idem.Execute(t.Context(), key, func(context.Context) (string, error) {
			if _, again := runs.LoadOrStore(order, true); again {
				t.Errorf("%s has run twice", key)
			}
			return "receipt of " + key, nil
		}, idem.On(op))
		if err == nil && receipt != "receipt of "+key {
			t.Errorf("%s has got %q", key, receipt)
		}
		return err
	}

	recovered, killed := context.WithCancel(t.Context())
	var orders atomic.Int64
	var callers sync.WaitGroup
	for range 2 {
		callers.Go(func() {
			for recovered.Err() == nil {
				order := int(orders.Add(1))
				var duplicates sync.WaitGroup
				for _, op := range operations {
					duplicates.Go(func() { _ = pay(op, order) })
				}
				duplicates.Wait()
			}
		})
	}
	for range testenv.Size(1, 10) {
		if err := cluster.KillLeader(); err != nil {
			t.Error(err)
		}
	}
	killed()
	callers.Wait()

	for _, op := range operations {
		testenv.Must(t, op.Drain(t.Context()))
	}
	for order := range int(orders.Load()) {
		err := pay(operations[0], order+1)
		for try := 1; errors.Is(err, idem.ErrStore) && try < 10; try++ { // a busy machine can cause another election
			err = pay(operations[0], order+1)
		}
		if err != nil {
			t.Errorf("after the recovery, order %d returned %v, want its receipt", order+1, err)
		}
	}
	t.Logf("%d orders", orders.Load())
}

func TestHistoriesWhileLeadersAreKilled(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "each election takes seconds")
	cluster := etcdtest.Start(t, 3)

	h := config(cluster.ClientOfAll(), cluster.ClientOfAll()).Harness()
	open := h.Open
	peer := h.Peer
	contention := &contention{begins: sync.OnceFunc(cluster.KeepKillingLeaders)}
	h.Open = func(t testing.TB) driver.Driver { t.Helper(); return watched{open(t), contention} }
	h.Peer = func(t testing.TB, d driver.Driver) driver.Driver {
		t.Helper()
		return watched{peer(t, d.(watched).Driver), contention}
	}
	histories.Check(t, h, histories.Options{Histories: 1000})
}

// contention tells when the concurrent histories begin. The single calls before them must all be
// answered.
type contention struct {
	claims atomic.Int64
	begins func()
}

type watched struct {
	driver.Driver

	contention *contention
}

func (w watched) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	defer w.contention.claims.Add(-1)
	if w.contention.claims.Add(1) > 1 {
		w.contention.begins()
	}
	return w.Driver.Claim(ctx, p)
}

// The suite needs an answer to each call, so this test's client repeats its requests.
func TestConformanceWhileLeadersAreKilled(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "each election takes seconds")
	cluster := etcdtest.Start(t, 3)
	client := cluster.ClientOfAll()
	cluster.KeepKillingLeaders()

	conformance.Run(t, kvtest.Config{Open: func(testing.TB) idemkv.Backend {
		return repeating{etcddriver.New(client, testenv.UniqueName()+"/")}
	}}.Harness())
}

// repeating sends each request until it is answered, or its context ends.
type repeating struct{ backend idemkv.Backend }

func repeat(ctx context.Context, send func(context.Context) error) error {
	for {
		once, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := send(once)
		cancel()
		if err == nil || !wait.Sleep(ctx, 10*time.Millisecond) {
			return err
		}
	}
}

func (r repeating) Get(ctx context.Context, key string) (value []byte, revision string, err error) {
	err = repeat(ctx, func(ctx context.Context) (err error) {
		value, revision, err = r.backend.Get(ctx, key)
		return err
	})
	return value, revision, err
}

func (r repeating) Put(ctx context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	err = repeat(ctx, func(ctx context.Context) (err error) {
		newRevision, written, err = r.backend.Put(ctx, key, value, revision)
		return err
	})
	return newRevision, written, err
}

func (r repeating) Delete(ctx context.Context, key, revision string) (deleted bool, err error) {
	err = repeat(ctx, func(ctx context.Context) (err error) {
		deleted, err = r.backend.Delete(ctx, key, revision)
		return err
	})
	return deleted, err
}

func (r repeating) Scan(ctx context.Context, folder, after string, limit int) (keys []string, err error) {
	err = repeat(ctx, func(ctx context.Context) (err error) {
		keys, err = r.backend.Scan(ctx, folder, after, limit)
		return err
	})
	return keys, err
}
