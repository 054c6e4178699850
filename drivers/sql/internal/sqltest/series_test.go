package sqltest_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/drift"
)

// seriesLength is the number of replays after which a store reads first.
const seriesLength = 8

// caller sends a claim. If it is granted, the caller stores an outcome.
type caller func(ctx context.Context, b *bundle, p driver.ClaimParams) (driver.ClaimResult, error)

func withLease(ctx context.Context, b *bundle, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := b.Claim(ctx, p)
	if err == nil && res.Decision == driver.DecisionClaimed {
		_, err = b.Complete(ctx, completionOf(p, p.Key.ID))
	}
	return res, err
}

func withTransaction(ctx context.Context, b *bundle, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := b.transact(ctx, p, func(context.Context) error { return nil })
	return res.Claim, err
}

var callers = map[string]caller{"lease": withLease, "transaction": withTransaction}

// beginSeries replays a key until the store reads first.
func (call caller) beginSeries(ctx context.Context, b *bundle) {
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

	bundle *bundle
}

func (s alwaysInSeries) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	caller(withLease).beginSeries(ctx, s.bundle)
	return s.Store.Claim(ctx, p)
}

func TestClaimsDuringASeriesFollowTheRules(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		drift.Check(t, alwaysInSeries{b.Store, b}, 40)
	})
}

func TestSeriesChangesNoAnswer(t *testing.T) {
	t.Parallel()
	resolve := func(b *bundle, p driver.ClaimParams, action driver.ResolveAction) {
		_, err := b.Resolve(b.t.Context(), driver.ResolveParams{Key: p.Key, Action: action, Format: p.Format})
		testenv.Must(b.t, err)
	}
	states := map[string]func(b *bundle, p driver.ClaimParams){
		"running":   func(*bundle, driver.ClaimParams) {},
		"completed": func(b *bundle, p driver.ClaimParams) { b.mustComplete(p, "x") },
		"forgotten": func(b *bundle, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			resolve(b, p, driver.ResolveForget)
		},
		"released": func(b *bundle, p driver.ClaimParams) {
			_, err := b.Release(b.t.Context(), releaseOf(p))
			testenv.Must(b.t, err)
		},
		"expired": func(b *bundle, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET ended_at = 1 WHERE id = ?"), []byte(p.Key.ID))
		},
		"newer format": func(b *bundle, p driver.ClaimParams) {
			b.mustComplete(p, "x")
			b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET format = 2 WHERE id = ?"), []byte(p.Key.ID))
		},
		"damaged": func(b *bundle, p driver.ClaimParams) {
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
	for name, variable := range map[string]string{"mysql": "transaction_isolation", "mariadb": "tx_isolation"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			s.params = "&innodb_lock_wait_timeout=1&" + variable + "=%27READ-UNCOMMITTED%27"
			b := s.open(t)
			tx := b.db.MustBegin()
			defer tx.Rollback() //nolint:errcheck // nothing was to be committed
			_, err := withTransaction(b.Join(t.Context(), tx), b, claimOf("open"))
			testenv.Must(t, err)

			for kind, call := range callers {
				call.beginSeries(t.Context(), b)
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

type schemaKey struct{}

// schemaAtBegin is a connector whose transactions use the schema that their context names, if any.
type schemaAtBegin struct{ sqldriver.Connector }

func (c schemaAtBegin) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return schemaConn{conn.(fullConn)}, nil
}

type schemaConn struct{ fullConn }

func (c schemaConn) BeginTx(ctx context.Context, o sqldriver.TxOptions) (sqldriver.Tx, error) {
	tx, err := c.fullConn.BeginTx(ctx, o)
	if schema, ok := ctx.Value(schemaKey{}).(string); ok && err == nil {
		_, err = c.ExecContext(ctx, "SET LOCAL search_path = "+schema, nil)
	}
	return tx, err
}

func TestSeriesReplaysNothingOfAnotherTenant(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	home := s.open(t)
	schema := home.table + "_tenant"
	home.db.MustExec("CREATE SCHEMA " + schema)
	t.Cleanup(func() { home.db.MustExec("DROP SCHEMA " + schema + " CASCADE") })
	testenv.Must(t, s.openTable(t, home.path+"&search_path="+schema, home.table).Migrate(t.Context()))

	connector, err := pq.NewConnector(home.path)
	testenv.Must(t, err)
	db := sqlx.NewDb(sql.OpenDB(schemaAtBegin{connector}), "postgres")
	t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.New(t.Context(), db, home.opts...)
	testenv.Must(t, err)
	b := &bundle{Store: store, t: t, db: db}

	caller(withLease).beginSeries(t.Context(), b) // the hook has not been called yet
	ofTenant := context.WithValue(t.Context(), schemaKey{}, schema)
	if res, err := withTransaction(ofTenant, b, claimOf("series")); err != nil || res.Decision != driver.DecisionClaimed {
		t.Errorf("after a series of leases: got %v, %v, want the first claim of the tenant", res.Decision, err)
	}

	_, err = withTransaction(t.Context(), b, claimOf("order"))
	testenv.Must(t, err)
	caller(withTransaction).beginSeries(t.Context(), b)
	if res, err := withTransaction(ofTenant, b, claimOf("order")); err != nil || res.Decision != driver.DecisionClaimed {
		t.Errorf("after a series of transactions: got %v, %v, want the first claim of the tenant", res.Decision, err)
	}
}
