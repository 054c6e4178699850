package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/drift"
)

// seriesLength is the number of replays after which a store reads first.
const seriesLength = 8

// caller sends a claim. If it is granted, the caller stores an outcome.
type caller func(ctx context.Context, b *testStore, p driver.ClaimParams) (driver.ClaimResult, error)

func withLease(ctx context.Context, b *testStore, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := b.Claim(ctx, p)
	if err == nil && res.Decision == driver.DecisionClaimed {
		_, err = b.Complete(ctx, completionOf(p, p.Key.ID))
	}
	return res, err
}

func withTransaction(ctx context.Context, b *testStore, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := b.transact(ctx, p, func(context.Context) error { return nil })
	return res.Claim, err
}

var callers = map[string]caller{"lease": withLease, "transaction": withTransaction}

// beginSeries replays a key until the store reads first.
func (call caller) beginSeries(ctx context.Context, b *testStore) {
	for range 1 + seriesLength {
		_, err := call(ctx, b, claimOf("series"))
		testenv.Must(b.t, err)
	}
}

func TestSeriesOfReplaysCostsOneRoundTripEachUntilAKeyIsNew(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		server, caller string
		first, replay  int // outside a series
	}{
		{"postgres", "lease", 2, 1},
		{"postgres", "transaction", 4, 3},
		{"mysql", "lease", 2, 2},
		{"mysql", "transaction", 6, 5},
		{"mariadb", "lease", 2, 1},
		{"mariadb", "transaction", 6, 5},
	} {
		for _, s := range drivers(row.server) {
			t.Run(fmt.Sprintf("%s/%s/%s", row.server, s.driver, row.caller), func(t *testing.T) {
				t.Parallel()
				b, proxy := s.through(t, s.open(t))
				call := callers[row.caller]
				trips := func(ids ...string) (all []int) {
					for _, id := range ids {
						before := proxy.RoundTrips()
						_, err := call(t.Context(), b, claimOf(id))
						testenv.Must(t, err)
						all = append(all, proxy.RoundTrips()-before)
					}
					return all
				}
				call.beginSeries(t.Context(), b)
				trips("series", "old") // all statements are prepared now

				got := trips(append(slices.Repeat([]string{"old"}, seriesLength+2), "new", "newer", "old")...)
				want := append(slices.Repeat([]int{row.replay}, seriesLength), 1, 1, row.first+1, row.first, row.replay)
				if !slices.Equal(got, want) {
					t.Errorf("got %v round trips, want %v", got, want)
				}
			})
		}
	}
}

// alwaysInSeries begins a series before each claim.
type alwaysInSeries struct {
	*idemsql.Store

	testStore *testStore
}

func (s alwaysInSeries) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	caller(withLease).beginSeries(ctx, s.testStore)
	return s.Store.Claim(ctx, p)
}

func TestClaimsDuringASeriesFollowTheRules(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it compares long random histories")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		drift.Check(t, alwaysInSeries{b.Store, b}, 40)
	})
}

func TestSeriesChangesNoAnswer(t *testing.T) {
	t.Parallel()
	resolve := func(b *testStore, p driver.ClaimParams, action driver.ResolveAction) {
		_, err := b.Resolve(b.t.Context(), driver.ResolveParams{Key: p.Key, Action: action, Format: p.Format})
		testenv.Must(b.t, err)
	}
	states := map[string]func(b *testStore, p driver.ClaimParams){
		"running":   func(*testStore, driver.ClaimParams) {},
		"completed": func(b *testStore, p driver.ClaimParams) { b.mustComplete(p, "x") },
		"forgotten": func(b *testStore, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			resolve(b, p, driver.ResolveForget)
		},
		"released": func(b *testStore, p driver.ClaimParams) {
			_, err := b.Release(b.t.Context(), releaseOf(p))
			testenv.Must(b.t, err)
		},
		"expired": func(b *testStore, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET ended_at = 1 WHERE id = ?"), []byte(p.Key.ID))
		},
		"newer format": func(b *testStore, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET format = 2 WHERE id = ?"), []byte(p.Key.ID))
		},
		"damaged": func(b *testStore, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET outcome = NULL WHERE id = ?"), []byte(p.Key.ID))
		},
	}

	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		for state, reach := range states {
			for kind, call := range callers {
				answer := func(inSeries bool) string {
					earlier := claimOf(fmt.Sprint(state, kind, inSeries))
					earlier.Lease = time.Hour
					b.mustClaim(earlier, driver.DecisionClaimed)
					reach(b, earlier)

					_, err := call(t.Context(), b, claimOf(newID())) // ends the last series
					testenv.Must(t, err)
					if inSeries {
						call.beginSeries(t.Context(), b)
					}
					res, err := call(t.Context(), b, claimOf(earlier.Key.ID))
					return fmt.Sprintf("%v, attempt %d, outcome %q, error %v", res.Decision, res.Attempt, res.Outcome, err)
				}
				if got, want := answer(true), answer(false); got != want {
					t.Errorf("%s, %s: got %s during a series, want %s", state, kind, got, want)
				}
			}
		}
	})
}

func TestSeriesReplaysNothingThatIsNotCommitted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			s.params = "&innodb_lock_wait_timeout=1"
			other := s.open(t)
			tx := other.db.MustBegin()
			defer tx.Rollback() //nolint:errcheck // nothing was to be committed
			_, err := withTransaction(other.Join(t.Context(), tx), other, claimOf("open"))
			testenv.Must(t, err)

			b := s.openTable(t, other.path, other.table, isolation(sql.LevelReadCommitted)...)
			b.db.SetMaxOpenConns(1)
			for kind, call := range callers {
				call.beginSeries(t.Context(), b)
				b.db.MustExec("SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED")
				ctx, cancel := context.WithTimeout(t.Context(), time.Second) // the claim waits for the transaction
				res, err := call(ctx, b, claimOf("open"))
				cancel()
				if res.Decision == driver.DecisionCompleted {
					t.Errorf("%s: got the outcome %q and %v, want none before its commit", kind, res.Outcome, err)
				}
			}
		})
	}
}

// A former primary may have outdated records. The store leaves it when it refuses a write.
func TestSeriesLeavesAServerThatOnlyReads(t *testing.T) {
	t.Parallel()
	b := servers["postgres/pgx"].open(t)
	b.db.SetMaxOpenConns(1)
	for kind, call := range callers {
		call.beginSeries(t.Context(), b)
		b.db.MustExec("SET default_transaction_read_only = on")
		_, err := call(t.Context(), b, claimOf("series"))
		testenv.Must(t, err)

		var readOnly string
		testenv.Must(t, b.db.Get(&readOnly, "SHOW default_transaction_read_only"))
		if readOnly != "off" {
			t.Fatalf("%s: got a replay from the session that only reads, want a new connection", kind)
		}
	}
}

func TestNewKeyEndsASeriesOfTransactionsOnOneConnection(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	caller(withTransaction).beginSeries(t.Context(), b)
	b.db.SetMaxIdleConns(0) // each connection that is given back is closed, and counted
	before := b.db.Stats().MaxIdleClosed
	_, err := withTransaction(t.Context(), b, claimOf("new"))
	testenv.Must(t, err)
	if got := b.db.Stats().MaxIdleClosed - before; got != 1 {
		t.Errorf("got %d connections, want 1: with a full pool, the call would wait in line for each", got)
	}
}

func TestNewLeaseDoesNotReadFirstWhileThePoolIsFull(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	caller(withLease).beginSeries(t.Context(), b)
	b.db.SetMaxOpenConns(1)
	held, err := b.db.Conn(t.Context())
	testenv.Must(t, err)
	b.db.SetMaxIdleConns(0) // each connection that is given back is closed, and counted
	before := b.db.Stats()

	claimed := make(chan error)
	go func() { claimed <- testenv.ErrorOf(b.Claim(t.Context(), claimOf("new"))) }()
	for b.db.Stats().WaitCount == before.WaitCount { // database/sql has no event for that
		runtime.Gosched()
	}
	testenv.Must(t, held.Close()) // the waiting claim gets it
	testenv.Must(t, <-claimed)
	if got := b.db.Stats().MaxIdleClosed - before.MaxIdleClosed; got != 1 {
		t.Errorf("got %d connections, want 1: the call would wait in line for each", got)
	}
}

// After a timeout of the read, the claim would wait for as long again.
func TestTimeoutOfTheReadOfASeriesEndsTheCall(t *testing.T) {
	t.Parallel()
	home := servers["postgres"].open(t)
	var begun atomic.Int64
	b := home.withHook(func(context.Context) string {
		begun.Add(1)
		return ""
	}, idemsql.WithPassiveHooks())
	b.db.SetMaxOpenConns(1)
	caller(withTransaction).beginSeries(t.Context(), b)
	_, err := withTransaction(t.Context(), b, claimOf("series")) // prepares the read
	testenv.Must(t, err)

	lock := home.db.MustBegin()
	defer lock.Rollback() //nolint:errcheck // nothing was to be committed
	lock.MustExec("LOCK TABLE " + home.table)
	b.db.MustExec("SET statement_timeout = 500")
	before := begun.Load()
	_, err = withTransaction(t.Context(), b, claimOf("series"))
	if state, _ := failure.State(err); state != "57014" || begun.Load() != before {
		t.Errorf("got %v after %d transactions, want the server's timeout after none", err, begun.Load()-before)
	}
}

// onlyBegins is the least that a nativesql.Pool has to be. It lends no connection on which a series
// could read.
type onlyBegins struct{ db *sqlx.DB }

func (p onlyBegins) Stats() sql.DBStats { return p.db.Stats() }

func (p onlyBegins) Begin(ctx context.Context, o *sql.TxOptions) (nativesql.Tx, error) {
	tx, err := p.db.BeginTxx(ctx, o)
	return struct{ sqlconn.StandardTx }{sqlconn.StandardTx{Tx: tx}}, err
}

func TestSeriesOnANativePoolThatOnlyBeginsTransactions(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	home := s.open(t)
	b := s.openTable(t, home.path, home.table, withNativePool(onlyBegins{home.db}), idemsql.WithPassiveHooks())
	caller(withTransaction).beginSeries(t.Context(), b)
	if res, err := withTransaction(t.Context(), b, claimOf("series")); err != nil || res.Decision != driver.DecisionCompleted {
		t.Errorf("got %v, %v, want a replay", res.Decision, err)
	}
}

type schemaKey struct{}

// hookAtBegin is a connector whose transactions begin with the statement that hook returns, if any.
type hookAtBegin struct {
	sqldriver.Connector

	hook func(context.Context) string
}

func (c hookAtBegin) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return hookedConn{conn.(fullConn), &c}, nil
}

type hookedConn struct {
	fullConn

	connector *hookAtBegin
}

func (c hookedConn) BeginTx(ctx context.Context, o sqldriver.TxOptions) (sqldriver.Tx, error) {
	tx, err := c.fullConn.BeginTx(ctx, o)
	if statement := c.connector.hook(ctx); statement != "" && err == nil {
		_, err = c.ExecContext(ctx, statement, nil)
	}
	return tx, err
}

// withHook opens another store on the table of b.
func (b *testStore) withHook(hook func(context.Context) string, opts ...idemsql.Option) *testStore {
	connector, err := pq.NewConnector(b.path)
	testenv.Must(b.t, err)
	db := sqlx.NewDb(sql.OpenDB(hookAtBegin{connector, hook}), "postgres")
	b.t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.New(b.t.Context(), db, slices.Concat(b.opts, opts)...)
	testenv.Must(b.t, err)
	return &testStore{Store: store, t: b.t, db: db}
}

// tracerAtBegin is a pgx tracer that follows each BEGIN with the statement that it returns, if any.
type tracerAtBegin struct {
	hook    func(context.Context) string
	isBegin bool
}

func (r *tracerAtBegin) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	r.isBegin = strings.HasPrefix(data.SQL, "begin")
	return ctx
}

func (r *tracerAtBegin) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryEndData) {
	if statement := r.hook(ctx); r.isBegin && statement != "" {
		_, _ = conn.Exec(ctx, statement)
	}
}

// withPgxTracer is like withHook, but the pool's connections have no wrapper.
func (b *testStore) withPgxTracer(hook func(context.Context) string) *testStore {
	config, err := pgx.ParseConfig(b.path)
	testenv.Must(b.t, err)
	config.Tracer = &tracerAtBegin{hook: hook}
	db := sqlx.NewDb(stdlib.OpenDB(*config), "pgx")
	db.SetMaxOpenConns(1)
	b.t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.New(b.t.Context(), db, b.opts...)
	testenv.Must(b.t, err)
	return &testStore{Store: store, t: b.t, db: db}
}

func TestSeriesReplaysNothingOfAnotherTenant(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	home := s.open(t)
	tenant := home.table + "_tenant" // the name of its schema and of its role
	home.db.MustExec("CREATE SCHEMA " + tenant + "; CREATE ROLE " + tenant)
	t.Cleanup(func() {
		home.db.MustExec("DROP SCHEMA " + tenant + " CASCADE; DROP OWNED BY " + tenant + "; DROP ROLE " + tenant)
	})
	testenv.Must(t, s.openTable(t, home.path+"&search_path="+tenant, home.table).Migrate(t.Context()))

	check := func(ctx context.Context, b *testStore, what string) {
		_, err := withTransaction(t.Context(), home, claimOf(what))
		testenv.Must(t, err)
		if res, _ := withTransaction(ctx, b, claimOf(what)); res.Decision == driver.DecisionCompleted {
			t.Errorf("%s: got the outcome of another tenant", what)
		}
	}

	byContext := home.withHook(func(ctx context.Context) string {
		if schema, ok := ctx.Value(schemaKey{}).(string); ok {
			return "SET LOCAL search_path = " + schema
		}
		return ""
	})
	ofTenant := context.WithValue(t.Context(), schemaKey{}, tenant)
	caller(withLease).beginSeries(t.Context(), byContext) // the hook has not been called yet
	check(ofTenant, byContext, "a schema by the context, after leases")
	caller(withTransaction).beginSeries(t.Context(), byContext)
	check(ofTenant, byContext, "a schema by the context, after transactions")

	// A nightly job works through its tenants, and keeps the current one in a variable.
	var choice string
	byVariable := func(context.Context) string { return choice }
	for name, b := range map[string]*testStore{"a wrapper": home.withHook(byVariable), "pgx's tracer": home.withPgxTracer(byVariable)} {
		choice = ""
		caller(withTransaction).beginSeries(t.Context(), b)
		choice = "SET LOCAL search_path = " + tenant
		check(t.Context(), b, "a schema by a variable, in "+name)
	}

	byPool := home.withHook(func(context.Context) string { return "SET LOCAL search_path = " + tenant }, idemsql.WithPassiveHooks())
	caller(withTransaction).beginSeries(t.Context(), byPool)
	check(t.Context(), byPool, "a schema for the pool")

	home.db.MustExec(fmt.Sprintf(`GRANT ALL ON %[1]s TO %[2]s; ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY;
		CREATE POLICY tenant ON %[1]s USING (id = 'series')`, home.table, tenant))
	byRole := home.withHook(func(context.Context) string { return "SET LOCAL ROLE " + tenant })
	caller(withTransaction).beginSeries(t.Context(), byRole)
	check(t.Context(), byRole, "row-level security")
}

func TestSeriesSeesChangesOnAConnectionWithoutAutocommit(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			direct := servers[name].open(t)
			b, _ := servers[name].through(t, direct)
			caller(withTransaction).beginSeries(t.Context(), b)
			b.db.MustExec("SET autocommit = 0")
			caller(withTransaction).beginSeries(t.Context(), b)

			p := claimOf("series")
			fence := direct.mustClaim(p, driver.DecisionCompleted).Fence
			_, err := direct.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Fence: fence, Action: driver.ResolveForget, Format: p.Format})
			testenv.Must(t, err)
			res, err := withTransaction(t.Context(), b, p)
			if err != nil || res.Decision != driver.DecisionClaimed {
				t.Errorf("after the key was forgotten: got %v, %v; want a granted claim", res.Decision, err)
			}
		})
	}
}
