package outages_test

import (
	"bufio"
	"context"
	"errors"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
	fixtures "github.com/idem-go/idem/internal/testenv/stores"
)

// setUp is something ordinary that makes it harder to tell what a server is running.
type setUp struct {
	name    string
	applies func(client) bool
	pooler  bool
	rotates bool // new connections have another login than the open ones
	dumps   bool
}

var setUps = []setUp{
	{name: "plain", applies: onSQL},
	{name: "during a dump", applies: onPostgres, dumps: true},
	{name: "behind a pooler", applies: onPostgres, pooler: true},
	{name: "with another login", applies: canChangeLogin, rotates: true},
}

// crossing is a program in a set-up, with an operation. All connections of its pool are open.
type crossing struct {
	*program

	setUp setUp
	op    *idem.Operation
}

// inEachSetUp runs a test in each set-up, on each client, with a lease and with a transaction.
func inEachSetUp(t *testing.T, test func(*testing.T, crossing)) {
	t.Helper()
	for _, s := range setUps {
		for _, c := range clients {
			for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
				if !s.applies(c) {
					continue
				}
				t.Run(s.name+"/"+c.name+"/"+g.String(), func(t *testing.T) {
					t.Parallel()
					if !slices.Contains([]string{"lib-pq", "pgxpool", "mysql"}, c.name) {
						testenv.SkipUnlessAll(t, "each set-up on "+c.name)
					}
					test(t, s.start(t, c, g))
				})
			}
		}
	}
}

func (s setUp) start(t *testing.T, c client, g idem.Guarantee) crossing {
	t.Helper()
	leased := g != idem.ExactlyOnce
	// A statement about a lease commits, so only an answer stops it. The pooler needs room for the
	// question.
	p := c.start(t, siteOptions{pooler: s.pooler, roomyPooler: leased})

	var opts []idem.OperationOption
	if leased {
		opts = append(opts, idem.WithLeaseTTL(patience))
	}
	x := crossing{program: p, setUp: s, op: fixtures.Operation(t, "orders", p.store, g, opts...)}
	testenv.Must(t, idem.Do(t.Context(), "before", func(context.Context) error { return nil }, idem.On(x.op)))
	fillPool(t, p)()

	if s.rotates {
		replaceLogin(t, p)
	}
	if s.dumps {
		beginDump(t, p.site)
	}
	return x
}

func (x crossing) leased() bool { return x.op.Guarantee() != idem.ExactlyOnce }

// beginDump starts a pg_dump of the site. It keeps its locks until the test ends, because nobody
// reads the rest of its output.
func beginDump(t *testing.T, s *site) {
	t.Helper()
	testenv.NeedProgram(t, "pg_dump")
	s.exec(t, "CREATE TABLE SITE.history AS SELECT repeat('x', 1000) FROM generate_series(1, 1000)")

	poll(t, func() bool { // a dump may fail if another test drops its tables
		dump := exec.CommandContext(t.Context(), "pg_dump", "--data-only", "--schema="+s.name, s.adminDSN)
		output, err := dump.StdoutPipe()
		testenv.Must(t, err)
		testenv.Must(t, dump.Start())
		t.Cleanup(func() { _ = dump.Wait() })

		for lines := bufio.NewScanner(output); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "COPY ") {
				return true
			}
		}
		return false
	})
}

// killConnections makes the open connections hang until the test ends. New ones work.
func (p *program) killConnections(t *testing.T) {
	t.Helper()
	p.relay.beginCount()
	t.Cleanup(p.relay.delay(false))
}

func TestCallSucceedsIfAllConnectionsDie(t *testing.T) {
	t.Parallel()
	inEachSetUp(t, func(t *testing.T, x crossing) {
		t.Helper()
		var died time.Time
		die := sync.OnceFunc(func() {
			died = time.Now()
			x.killConnections(t)
		})
		if x.setUp.rotates && !x.leased() { // a login can neither see nor end the transaction of another one
			die()
		}

		// Without the watchdog, a transaction fails and a leased outcome stays unrecorded, so this
		// deadline only ends a failing test.
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var effects int
		res, err := idem.ExecuteResult(ctx, "order", func(ctx context.Context) (string, error) {
			defer die()
			if x.leased() {
				effects++
				return "ordered", nil
			}
			return "ordered", x.write(ctx)
		}, idem.On(x.op))

		t.Logf("the call has returned %v after the connections died", time.Since(died).Round(time.Second/10))
		effects += x.site.count(t, "SITE.orders")
		if err != nil || !res.Recorded || effects != 1 {
			t.Errorf("got %v, recorded %v and %d effects; want a recorded success with one effect", err, res.Recorded, effects)
		}
	})
}

// awaitFreePool waits until no connection of the pool waits for a lock.
func (x crossing) awaitFreePool(t *testing.T) {
	t.Helper()
	poll(t, func() bool {
		if x.site.postgres {
			return x.site.lockWaits(t) == 0
		}
		return x.store.(*idemsql.Store).DB().Stats().InUse == 0 // MySQL goes on waiting after its client has gone
	})
}

func TestCallersThatLeaveALockedTableBlockNoKeyAndTransactionsFreeThePool(t *testing.T) {
	t.Parallel()
	inEachSetUp(t, func(t *testing.T, x crossing) {
		t.Helper()
		lock := []string{"LOCK TABLES SITE.idem_records WRITE"}
		if x.site.postgres {
			lock = []string{"BEGIN", "LOCK TABLE SITE.idem_records IN EXCLUSIVE MODE"} // a stronger one would wait for the dump
		}
		unlock := x.site.hold(t, x.site.admin, lock...)
		defer unlock()

		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		var callers sync.WaitGroup
		var runs atomic.Int64
		for i := range poolSize {
			callers.Go(func() {
				_ = idem.Do(ctx, strconv.Itoa(i), func(context.Context) error { runs.Add(1); return nil }, idem.On(x.op))
			})
		}
		poll(t, func() bool { return x.site.lockWaits(t) == poolSize })
		leave()
		left := time.Now()
		callers.Wait()

		if !x.leased() { // a lease is revoked, which takes a connection until the lock is released
			x.awaitFreePool(t)
			if took := time.Since(left); took > wait.Longest {
				t.Errorf("the pool was free after %v, want that before the statements time out", took)
			}
			testenv.Must(t, x.plain(t.Context(), "other"))
		}

		unlock()
		testenv.Must(t, x.op.Drain(t.Context()))
		if n := runs.Load(); n > 0 {
			t.Errorf("%d functions have run after their callers had left, want none", n)
		}
		for i := range poolSize {
			var err error
			poll(t, func() bool {
				err = idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(x.op))
				// MySQL runs the claim of a client that has gone when it gets the lock, and only
				// then rolls its transaction back.
				rollingBack := !x.leased() && !x.site.postgres && errors.Is(err, idem.ErrInProgress)
				return !rollingBack
			})
			testenv.Must(t, err)
		}
	})
}

// The lease is kept only if the process gets to send its probes within a second, so no other test
// of the package runs beside this one. TestLeaseIsKeptEachTimeThatAllIdleConnectionsDie checks the
// same rule in simulated time, without real clients.
//
//nolint:paralleltest,tparallel // see above
func TestLeaseIsKeptIfManyConnectionsDie(t *testing.T) {
	testenv.SkipUnlessAll(t, "functions that outlast the default lease")
	const lease = 30 * time.Second
	for _, c := range clients {
		for _, connections := range []int{12, 40} {
			if onSQL(c) || !withPool(c) {
				continue
			}
			t.Run(c.name+"/"+strconv.Itoa(connections), func(t *testing.T) {
				t.Parallel()
				p := c.start(t, siteOptions{connections: connections})
				op := fixtures.Operation(t, "orders", p.store, idem.AtLeastOnce, idem.WithLeaseTTL(lease))
				p.openConnections(t, connections)

				res, err := idem.ExecuteResult(t.Context(), "order", func(ctx context.Context) (string, error) {
					p.killConnections(t)
					select {
					case <-time.After(lease):
						return "ordered", nil
					case <-ctx.Done():
						return "", context.Cause(ctx)
					}
				}, idem.On(op))
				if err != nil || !res.Recorded {
					t.Errorf("got %v and recorded %v, want a recorded success", err, res.Recorded)
				}
			})
		}
	}
}

// openConnections keeps the pool busy until the program has n connections.
func (p *program) openConnections(t *testing.T, n int) {
	t.Helper()
	poll(t, func() bool {
		var callers sync.WaitGroup
		for i := range 10 * n {
			callers.Go(func() { _ = p.plain(t.Context(), "busy "+strconv.Itoa(i)) })
		}
		callers.Wait()
		return p.relay.count().most >= n
	})
}
