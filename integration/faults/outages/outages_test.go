package outages_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	fixtures "github.com/idem-go/idem/internal/testenv/stores"
)

const poolSize = 4

// long is how long most troubles last. The server has been asked twice by then. A slow machine may
// start its calls late, which makes a case easier, and never fails it.
var long = time.Duration(testenv.Size(9, 50)) * time.Second

// trouble is something that delays requests, and then goes away.
type trouble struct {
	name    string
	applies func(client) bool
	site    siteOptions
	lasts   time.Duration
	// begin begins the trouble, and returns what ends it.
	begin func(*testing.T, *program) (end func())
	// leavers is how many further callers leave while they wait. Each may cost a connection, as it
	// does without idem.
	leavers int
	// lateDials is how many of idem's dials may outlast their session check, and so overlap the
	// next check's extra connection. That takes a handshake that hangs for more than ten seconds.
	lateDials int
}

func anyClient(client) bool    { return true }
func withPool(c client) bool   { return !c.multiplexes }
func onSQL(c client) bool      { return c.server != testenv.Redis && c.server != testenv.Mongo }
func onPostgres(c client) bool { return c.server == testenv.Postgres }

func canChangeLogin(c client) bool { return onPostgres(c) && c.name != "postgres-url" }

var troubles = []trouble{
	{name: "full pool", applies: withPool, lasts: long, begin: fillPool},
	{name: "queue of a pooler", applies: onPostgres, site: siteOptions{pooler: true}, lasts: long, begin: fillPooler},
	{name: "lock wait", applies: onSQL, lasts: long, begin: lockTables},
	{name: "slow commit", applies: onPostgres, lasts: long, begin: delayCommits},
	{name: "stalled server", applies: anyClient, lasts: long, begin: delayPackets, lateDials: testenv.Size(0, 1)},
	{name: "late packet", applies: anyClient, lasts: 2 * time.Second, begin: delayOpenConnections},
	// rueidis fails all requests of a connection if one reaches its deadline, also without idem.
	{name: "callers leave a late packet", applies: withPool, lasts: 2 * time.Second, begin: delayOpenConnections, leavers: 1},
	{name: "callers leave a lock wait", applies: onSQL, lasts: long, begin: lockTables, leavers: 2},
	{name: "lock wait after SET ROLE", applies: onPostgres, site: siteOptions{setRole: true}, lasts: long, begin: lockTables},
	{name: "slow commit after SET ROLE", applies: onPostgres, site: siteOptions{setRole: true}, lasts: long, begin: delayCommits},
	{name: "slow commit of a former login", applies: canChangeLogin, lasts: long, begin: both(replaceLogin, delayCommits)},
	{name: "lock wait that is not tracked", applies: onPostgres, site: siteOptions{untracked: true}, lasts: long, begin: lockTables},
	{name: "standby is away", applies: onPostgres, site: siteOptions{private: true, setRole: true}, lasts: long, begin: loseStandby},
}

func TestHealthyTroubleIsNoWorseWithIdem(t *testing.T) {
	t.Parallel()
	for _, tr := range troubles {
		for _, c := range clients {
			if !tr.applies(c) {
				continue
			}
			t.Run(tr.name+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				tr.compare(t, c)
			})
		}
	}
}

// compare runs both programs at once, however few tests may run in parallel.
func (tr trouble) compare(t *testing.T, c client) {
	t.Helper()
	var runs sync.WaitGroup
	runs.Go(func() { t.Run("without idem", func(t *testing.T) { tr.run(t, c, plainCalls) }) })
	runs.Go(func() { t.Run("with idem", func(t *testing.T) { tr.run(t, c, idemCalls) }) })
	runs.Wait()
}

// call is a request of the program.
type call func(ctx context.Context, key string) error

func plainCalls(_ *testing.T, p *program) []call { return []call{p.plain} }

// idemCalls returns a call for each guarantee. It fails if its function does not run once, or its
// outcome is not stored.
func idemCalls(t *testing.T, p *program) (calls []call) {
	t.Helper()
	for _, g := range []idem.Guarantee{idem.ExactlyOnce, idem.AtLeastOnce, idem.AtMostOnce} {
		var opts []idem.OperationOption
		switch {
		case g != idem.ExactlyOnce:
			opts = append(opts, idem.WithLeaseTTL(5*time.Minute))
		case p.write == nil:
			continue
		}
		op := fixtures.Operation(t, idem.Alias("orders"+strconv.Itoa(int(g))), p.store, g, opts...)
		t.Cleanup(func() { testenv.Must(t, op.Drain(context.Background())) })

		calls = append(calls, func(ctx context.Context, key string) error {
			var runs atomic.Int64
			res, err := idem.ExecuteResult(ctx, key, func(ctx context.Context) (string, error) {
				runs.Add(1)
				if g == idem.ExactlyOnce {
					return "ordered", p.write(ctx)
				}
				return "ordered", nil
			}, idem.On(op))
			if err == nil && (runs.Load() != 1 || !res.Recorded) {
				return fmt.Errorf("%v: the function has run %d times, and recorded is %v", g, runs.Load(), res.Recorded)
			}
			return err
		})
	}
	return calls
}

func (tr trouble) run(t *testing.T, c client, callsOf func(*testing.T, *program) []call) {
	t.Helper()
	p := c.start(t, tr.site)
	calls := callsOf(t, p)
	for _, call := range calls {
		testenv.Must(t, call(t.Context(), "before"))
	}
	if withPool(c) {
		fillPool(t, p)() // opens all connections
	}

	p.relay.beginCount()
	end := tr.begin(t, p)
	var callers sync.WaitGroup
	for i := range tr.leavers {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		callers.Go(func() { _ = calls[i%len(calls)](ctx, "leaves "+strconv.Itoa(i)) })
		<-ctx.Done() // lib/pq does not return before the server has answered
		cancel()
	}
	for i, call := range slices.Repeat(calls, 2) { // with idem, these are more than the pool has connections
		callers.Go(func() {
			if err := call(t.Context(), "waits "+strconv.Itoa(i)); err != nil {
				t.Errorf("got %v, want a success", err)
			}
		})
	}

	<-time.After(tr.lasts)
	if onSQL(c) {
		if n := p.site.lockWaits(t); n > poolSize+tr.leavers {
			t.Errorf("%d sessions wait for a lock, want at most %d", n, poolSize+tr.leavers)
		}
	}
	end()
	callers.Wait()

	maxOpen := poolSize + 1 + tr.lateDials + tr.leavers
	if count := p.relay.count(); onSQL(c) && (count.closed > tr.leavers || count.most > maxOpen) {
		t.Errorf("%d connections of the pool were closed, and up to %d were open; want at most %d and %d",
			count.closed, count.most, tr.leavers, maxOpen)
	}
}

func fillPool(t *testing.T, p *program) (end func()) {
	t.Helper()
	var releases []func()
	for range poolSize {
		releases = append(releases, p.hold(t))
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

func delayPackets(_ *testing.T, p *program) (end func()) { return p.relay.delay(true) }

func delayOpenConnections(_ *testing.T, p *program) (end func()) { return p.relay.delay(false) }

func both(first func(*testing.T, *program), then func(*testing.T, *program) func()) func(*testing.T, *program) func() {
	return func(t *testing.T, p *program) func() {
		t.Helper()
		first(t, p)
		return then(t, p)
	}
}
