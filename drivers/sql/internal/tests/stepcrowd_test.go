package tests_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const distantRoundTrip = 20 * time.Millisecond

// distantConn delays each request, which is all that takes time on a simulated clock.
type distantConn struct {
	net.Conn

	requests *atomic.Int64
}

func (c distantConn) Write(data []byte) (int, error) {
	c.requests.Add(1)
	time.Sleep(distantRoundTrip)
	return c.Conn.Write(data)
}

// distantMySQL returns an operation on a new table, and the number of requests that it has sent.
func distantMySQL(t *testing.T, conns int) (*idem.Operation, *atomic.Int64) {
	t.Helper()
	b := servers["mysql"].open(t)
	config, err := mysql.ParseDSN(b.path)
	testenv.Must(t, err)
	requests := new(atomic.Int64)
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return distantConn{Conn: conn, requests: requests}, err
	}
	connector, err := mysql.NewConnector(config)
	testenv.Must(t, err)

	db := sqlx.NewDb(sql.OpenDB(connector), "mysql")
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)
	t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.Open(t.Context(), db, b.opts...)
	testenv.Must(t, err)
	return stores.Operation(t, "payments", store, idem.AtLeastOnce), requests
}

func callWithSteps(ctx context.Context, op *idem.Operation, key string, steps int) error {
	return idem.Do(ctx, key, func(ctx context.Context) error {
		for i := range steps {
			if _, err := idem.Step(ctx, fmt.Sprint("step ", i), func(context.Context) (int, error) { return i, nil }); err != nil {
				return err
			}
		}
		return nil
	}, idem.On(op))
}

// stepWorkers each make one call with steps after another.
type stepWorkers struct {
	count, steps int
	stagger      time.Duration // between their starts
}

// run returns how many calls the workers made.
func (w stepWorkers) run(t *testing.T, op *idem.Operation, duration time.Duration) int64 {
	t.Helper()
	until := time.Now().Add(duration)
	var calls atomic.Int64
	var all sync.WaitGroup
	for worker := range w.count {
		all.Go(func() {
			time.Sleep(time.Duration(worker) * w.stagger)
			for time.Now().Before(until) {
				if err := callWithSteps(t.Context(), op, newID(), w.steps); err != nil {
					t.Error(err)
					return
				}
				calls.Add(1)
			}
		})
	}
	all.Wait()
	return calls.Load()
}

// On MySQL, a batch may need two more round trips for its lock timeout, so small batches of steps
// could take a full pool away from other calls. Nine in ten calls meet these deadlines if steps
// aren't batched.
func TestShortCallsMeetTheirDeadlinesBesideWorkersWithManySteps(t *testing.T) {
	t.Parallel()
	for conns, deadline := range map[int]time.Duration{4: 880 * time.Millisecond, 10: 200 * time.Millisecond} {
		t.Run(fmt.Sprint(conns, " connections"), func(t *testing.T) {
			t.Parallel()
			servers["mysql"].onSimulatedClock(t, func(t *testing.T) {
				t.Helper()
				op, _ := distantMySQL(t, conns)
				const warmUp, calls, interval = 2 * time.Second, 40, 103 * time.Millisecond
				var all sync.WaitGroup
				workers := stepWorkers{count: 48, steps: 8, stagger: 7 * time.Millisecond}
				all.Go(func() { workers.run(t, op, warmUp+calls*interval) })

				time.Sleep(warmUp)
				took := make([]time.Duration, calls)
				for i := range took {
					all.Go(func() {
						began := time.Now()
						if err := callWithSteps(t.Context(), op, newID(), 0); err != nil {
							t.Error(err)
						}
						took[i] = time.Since(began)
					})
					time.Sleep(interval)
				}
				all.Wait()

				slices.Sort(took)
				if got := took[calls*9/10]; got > deadline {
					t.Errorf("a tenth of the short calls took %v or more, want at most %v", got, deadline)
				}
			})
		})
	}
}

func TestCrowdOfCallsWithStepsSharesRoundTripsOnMySQL(t *testing.T) {
	t.Parallel()
	servers["mysql"].onSimulatedClock(t, func(t *testing.T) {
		t.Helper()
		op, requests := distantMySQL(t, 20)
		workers := stepWorkers{count: 160, steps: 2}
		workers.run(t, op, time.Second/2) // opens the connections, and prepares the statements

		before := requests.Load()
		calls := workers.run(t, op, time.Second)
		got := float64(requests.Load()-before) / float64(calls)
		t.Logf("%d calls took %.2f round trips each", calls, got)
		if got >= 2 { // what two unbatched steps alone would take
			t.Errorf("got %.1f round trips for each call, want fewer than 2", got)
		}
	})
}
