package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

const serverKills = 2

// TestOnAPrivateServer contains the tests that would disturb other tests on a shared server.
func TestOnAPrivateServer(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "killing servers while calls use them")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		p := testenv.NewPrivate(t, testenv.Name(t.Name()[len("TestOnAPrivateServer/"):]))
		if p.InContainer() {
			t.Skip("the server runs in a container, which loses its data when it is killed")
		}
		b := s.own(t, p)
		replaysWriteNothing(t, s, b)
		if s.isMySQL() {
			refusedCommit(t, s, b)
			largeOutcomes(t, b)
		}
		serverKilled(t, p, b)
	})
}

// own creates a table on a private server. The table need not be dropped, because the whole server
// is removed after the test.
func (s server) own(t *testing.T, p *testenv.Private) *testStore {
	t.Helper()
	b := s.openTable(t, p.DSN, "own")
	testenv.Must(t, b.Migrate(t.Context()))
	b.db.MustExec("CREATE TABLE own_effects (id VARCHAR(300) NOT NULL)")
	return b
}

// replaysWriteNothing checks that replays write nothing to the server's log. On MySQL and MariaDB,
// it leaves out replays of ExactlyOnce calls, which write a few bytes.
func replaysWriteNothing(t *testing.T, s server, b *testStore) {
	t.Helper()
	p := claimOf("replayed")
	b.mustClaim(p, driver.DecisionClaimed)
	b.mustComplete(p, "x")
	_, err := b.transact(t.Context(), claimOf("transacted"), b.write("transacted"))
	testenv.Must(t, err)
	replay := func(n int) {
		for range n {
			b.mustClaim(claimOf("replayed"), driver.DecisionCompleted)
			if s.isMySQL() {
				continue
			}
			res, err := b.transact(t.Context(), claimOf("transacted"), nil)
			if err != nil || res.Claim.Decision != driver.DecisionCompleted {
				t.Fatal(res.Claim.Decision, err)
			}
		}
	}
	written := func() (n int64) {
		switch {
		case !s.isMySQL():
			testenv.Must(t, b.db.Get(&n, "SELECT CAST(CAST(pg_snapshot_xmax(pg_current_snapshot()) AS text) AS bigint)"))
		default:
			var name string
			testenv.Must(t, b.db.QueryRow("SHOW GLOBAL STATUS LIKE 'Innodb_os_log_written'").Scan(&name, &n))
		}
		return n
	}
	replay(200)
	// The server also writes without being asked. So look for ten replays during which it wrote
	// nothing.
	var window int64 = -1
	for tries := 0; tries < 1000 && window != 0; tries++ {
		before := written()
		replay(10)
		window = written() - before
	}
	if window != 0 {
		t.Errorf("the server always wrote something during ten replays, the last time %d (transaction IDs, or bytes of the redo log)", window)
	}
}

// refusedCommit makes the server refuse a COMMIT. The effect of that transaction must not be
// committed later, when its connection is used again.
func refusedCommit(t *testing.T, s server, b *testStore) {
	t.Helper()
	// This user cannot write while the server is read-only.
	b.db.MustExec("CREATE USER IF NOT EXISTS 'plain'@'%' IDENTIFIED BY 'plain'")
	b.db.MustExec("GRANT SELECT, INSERT, UPDATE, DELETE ON idem.* TO 'plain'@'%'")
	plain := s.openWithOneConn(t, &testStore{t: t, path: strings.Replace(b.path, "idem:idem@", "plain:plain@", 1), table: b.table})
	_, err := plain.transact(t.Context(), claimOf("refused"), func(ctx context.Context) error {
		err := plain.write("refused")(ctx)
		_, e := b.db.ExecContext(ctx, "SET GLOBAL read_only = 1")
		return errors.Join(err, e)
	})
	_, e := b.db.Exec("SET GLOBAL read_only = 0")
	testenv.Must(t, e)
	if err == nil {
		t.Error("the server did not refuse the COMMIT")
	}
	_, err = plain.transact(t.Context(), claimOf("next"), plain.write("next"))
	testenv.Must(t, err)
	if n := b.count("refused"); n != 0 {
		t.Errorf("after a refused COMMIT there are %d effects", n)
	}
}

// largeOutcomes stores outcomes, some of which are larger than the maximum packet size of the
// server.
func largeOutcomes(t *testing.T, b *testStore) {
	t.Helper()
	for _, size := range []int{1 << 20, 17 << 20, 65 << 20} {
		p := claimOf("large " + strconv.Itoa(size))
		b.mustClaim(p, driver.DecisionClaimed)
		c := completionOf(p, "")
		c.Outcome = make([]byte, size)
		_, err := b.Complete(t.Context(), c)
		if err != nil && !errors.Is(err, driver.ErrTooLarge) {
			t.Errorf("%d bytes: %v", size, err)
		}
		if err != nil {
			b.mustComplete(p, "small")
		}
		res := b.mustClaim(claimOf(p.Key.ID), driver.DecisionCompleted)
		if err == nil && len(res.Outcome) != size {
			t.Errorf("an outcome of %d bytes was returned with %d bytes", size, len(res.Outcome))
		}
	}
}

// serverKilled kills and restarts the server while calls use it.
func serverKilled(t *testing.T, p *testenv.Private, b *testStore) {
	t.Helper()
	const n = 200 // keys for each guarantee
	for _, g := range []idem.Guarantee{idem.ExactlyOnce, idem.AtMostOnce} {
		o := &outage{testStore: b, guarantee: g, n: n, succeeded: make([]atomic.Bool, n)}
		var opts []idem.OperationOption
		if g == idem.AtMostOnce {
			opts = append(opts, idem.WithLeaseTTL(6*time.Second))
		}
		var err error
		o.op, err = idem.New("outage", b.Store, g, opts...)
		testenv.Must(t, err)
		o.run(p)
	}
}

// outage calls n keys while the server is killed.
type outage struct {
	*testStore

	guarantee idem.Guarantee
	op        *idem.Operation
	n         int
	next      atomic.Int64
	finished  atomic.Int64 // the number of keys with a final answer
	failures  atomic.Int64
	succeeded []atomic.Bool // by key
}

func (o *outage) key(i int) string { return fmt.Sprintf("%v-%d", o.guarantee, i) }

func (o *outage) run(p *testenv.Private) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), 4*time.Minute)
	defer cancel()
	var workers sync.WaitGroup
	for range 16 {
		workers.Go(func() { o.work(ctx) })
	}
	for k := range serverKills {
		for o.finished.Load() < int64(o.n*(k+1)/(serverKills+1)) && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		p.Kill()
		p.Up()
	}
	workers.Wait()
	if o.finished.Load() != int64(o.n) {
		o.t.Fatalf("%v: only %d of %d keys have a final answer", o.guarantee, o.finished.Load(), o.n)
	}
	unknown := 0
	for i := range o.n {
		effects := o.count(o.key(i))
		switch succeeded := o.succeeded[i].Load(); {
		case succeeded && effects != 1, !succeeded && o.guarantee == idem.ExactlyOnce, effects > 1:
			o.t.Errorf("%s: the call succeeded: %v, but there are %d effects", o.key(i), succeeded, effects)
		case !succeeded:
			unknown++
		}
	}
	o.t.Logf("%v: %d keys, %d kills of the server, %d failed calls, %d keys with an unknown outcome",
		o.guarantee, o.n, serverKills, o.failures.Load(), unknown)
}

// work takes one key after the other, and calls it until it has a final answer.
func (o *outage) work(ctx context.Context) {
	for i := int(o.next.Add(1)) - 1; i < o.n; i = int(o.next.Add(1)) - 1 {
		for ctx.Err() == nil {
			_, err := idem.Execute(ctx, o.key(i), o.effect(o.key(i)), idem.On(o.op))
			e, ok := errors.AsType[*idem.Error](err)
			if err == nil || ok && errors.Is(e, idem.ErrOutcomeUnknown) && e.Final {
				o.succeeded[i].Store(err == nil)
				break
			}
			if n := o.failures.Add(1); n%1000 == 1 {
				o.t.Logf("%s fails: %v", o.key(i), err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		if ctx.Err() == nil {
			o.finished.Add(1)
		}
	}
}

func (o *outage) effect(key string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		if tx, ok := idemsql.Tx(ctx); ok {
			_, err := tx.ExecContext(ctx, tx.Rebind("INSERT INTO own_effects (id) VALUES (?)"), key)
			return key, err
		}
		_, err := o.db.ExecContext(ctx, o.db.Rebind("INSERT INTO own_effects (id) VALUES (?)"), key)
		return key, err
	}
}
