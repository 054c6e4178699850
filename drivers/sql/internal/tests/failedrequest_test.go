package tests_test

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

var (
	errRequestFailed = errors.New("the request failed on purpose")

	// backgroundRequests come from the watchdog or from killing an orphaned transaction, at any
	// time.
	backgroundRequests = regexp.MustCompile(`pg_stat_activity|PROCESSLIST|IS_USED_LOCK|KILL|^CLOSE$`)
	// versionRequests are tried in turn, and only the first one's error is reported.
	versionRequests = regexp.MustCompile(`^SELECT (sqlite_)?version\(\)$`)
	// cleanupRequests may fail unreported, because the store then closes their connection.
	cleanupRequests = regexp.MustCompile(`^ROLLBACK$|RELEASE_ALL_LOCKS|wsrep_sync_wait = 0`)
)

// requestFault fails one request of a call.
type requestFault struct {
	onlyConnects bool // it fails only attempts to connect, rather than only other requests

	mu        sync.Mutex
	countdown int
	failed    string
}

// arm makes the nth request from now fail.
func (f *requestFault) arm(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.countdown = n
	f.failed = ""
}

// disarm returns the request that failed, or "" if there were too few.
func (f *requestFault) disarm() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.countdown = 0
	return f.failed
}

func (*requestFault) rewrite(statement string) string { return statement }

func (f *requestFault) before(request string) error {
	if backgroundRequests.MatchString(request) || versionRequests.MatchString(request) || (request == "CONNECT") != f.onlyConnects {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.countdown--
	if f.countdown != 0 {
		return nil
	}
	f.failed = request
	return errRequestFailed
}

// galeraSession makes a MySQL session look as if it were on a Galera node. Every statement of a
// store's own must then wait for the other nodes, and the application must never inherit that
// setting.
type galeraSession struct {
	*requestFault

	t       *testing.T
	table   string
	waiting *sync.Map // has the sessions that wait for other nodes
}

func (*galeraSession) rewrite(statement string) string {
	if strings.HasPrefix(statement, "SHOW VARIABLES WHERE") {
		return "SELECT 'wsrep_on', 'ON'"
	}
	return strings.Replace(statement, "SESSION wsrep_sync_wait", "@wsrep_sync_wait", 1)
}

func (s *galeraSession) before(request string) error {
	if err := s.requestFault.before(request); err != nil {
		return err
	}
	_, waits := s.waiting.Load(s)
	switch {
	case strings.HasSuffix(request, "wsrep_sync_wait = 7"):
		s.waiting.Store(s, true)
	case strings.HasSuffix(request, "wsrep_sync_wait = 0"), request == "CLOSE":
		s.waiting.Delete(s)
	case !waits && strings.Contains(request, s.table) && !strings.Contains(request, "information_schema"):
		s.t.Errorf("this statement doesn't wait for the other nodes: %s", request)
	}
	return nil
}

// failEachRequest makes each of the named [storeCalls] once for every request that it sends, and
// fails that request.
func failEachRequest(t *testing.T, b *testStore, store *idemsql.Store, fault *requestFault, names []string, afterCall func(name string)) {
	t.Helper()
	for _, name := range names {
		scenario := storeCalls[name]
		testenv.Must(t, transactCall(claimOf(newID()))(t.Context(), store)) // ends any streak of replays
		for n := 1; ; n++ {
			b.db.MustExec("DELETE FROM " + b.table)
			call := scenario.prepare(b, claimOf(newID()))
			fault.arm(n)
			err := call(t.Context(), store)
			failed := fault.disarm()
			afterCall(name)

			if failed == "" {
				if err != nil {
					t.Errorf("%s: got %v although no request failed", name, err)
				}
				break
			}
			mayIgnore := scenario.mayIgnore != "" && regexp.MustCompile(scenario.mayIgnore).MatchString(failed)
			isReported := err != nil && strings.Contains(err.Error(), errRequestFailed.Error()) && !errors.Is(err, driver.ErrUnfit)
			if !isReported && (err != nil || !mayIgnore) && !cleanupRequests.MatchString(failed) {
				t.Errorf("%s: got %v, want the error of request %d: %s", name, err, n, failed)
			}
		}
	}
}

func TestCallReportsAnyRequestThatFailsAndReturnsItsConnection(t *testing.T) {
	t.Parallel()
	all := slices.Sorted(maps.Keys(storeCalls))
	for name, c := range map[string]struct {
		server                       string // empty for SQLite
		calls                        []string
		onlyConnects, native, galera bool
	}{
		"sqlite":             {calls: all},
		"sqlite, connecting": {calls: []string{"a list of steps", "a purge", "a resent claim", "a transaction", "a migration", "a verification"}, onlyConnects: true},
		"postgres":           {server: "postgres", calls: all},
		"postgres, native":   {server: "postgres", calls: []string{"a resent claim", "a transaction"}, native: true},
		"mysql":              {server: "mysql", calls: all},
		"mysql, as Galera":   {server: "mysql", calls: []string{"a first claim", "a transaction", "a migration", "a verification"}, galera: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var b *testStore
			if c.server == "" {
				b = setup(t)
			} else {
				b = servers[c.server].open(t)
			}
			b.table = cmp.Or(b.table, idemsql.DefaultTable)

			fault := &requestFault{onlyConnects: c.onlyConnects}
			var waiting sync.Map
			db := b.interceptedPool(t, func() interceptor {
				if c.galera {
					return &galeraSession{requestFault: fault, t: t, table: b.table, waiting: &waiting}
				}
				return fault
			})
			if c.onlyConnects {
				db.SetMaxIdleConns(0)
			}
			opts := slices.Clip(b.opts)
			if c.native {
				opts = append(opts, withNativePool(lendingPool{onlyBegins{db}}))
			}
			store, err := idemsql.New(t.Context(), db, opts...)
			testenv.Must(t, err)

			failEachRequest(t, b, store, fault, c.calls, func(name string) {
				awaitIdlePool(t, db, name)
				for range waiting.Range {
					t.Fatalf("%s left a connection in the pool with idem's setting", name)
				}
			})
		})
	}
}

// awaitIdlePool allows for the killing of an orphaned transaction, which borrows a connection in
// the background.
func awaitIdlePool(t *testing.T, db *sqlx.DB, after string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); db.Stats().InUse > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("after %s, %d connections are still in use", after, db.Stats().InUse)
		}
	}
}

// On SQLite, a sweep's error may mean that the joined transaction was rolled back.
func TestJoinedCallReportsAnyRequestOfItsSweepThatFails(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.table = idemsql.DefaultTable
	b.addWorkForAPurge(claimOf(newID()))
	b.fill(1)
	fault := new(requestFault)
	store, err := idemsql.New(t.Context(), b.interceptedPool(t, func() interceptor { return fault }), idemsql.WithSweep(1))
	testenv.Must(t, err)

	for n := 1; ; n++ {
		fault.arm(n)
		err := transactCall(claimOf(newID())).joined()(t.Context(), store)
		failed := fault.disarm()
		if failed == "" {
			testenv.Must(t, err)
			return
		}
		if !errors.Is(err, errRequestFailed) {
			t.Errorf("got %v, want the error of request %d: %s", err, n, failed)
		}
	}
}

func TestMigrationSucceedsOnlyIfItsTableIsReadyAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"no table":         "DROP TABLE idem_records; DROP TABLE idem_records_version",
		"the first format": "ALTER TABLE idem_records DROP COLUMN owner",
	} {
		b := setup(t)
		fault := new(requestFault)
		store, err := idemsql.New(t.Context(), b.interceptedPool(t, func() interceptor { return fault }))
		testenv.Must(t, err)

		for n, failed := 1, "nothing yet"; failed != ""; n++ {
			b.db.MustExec(change)
			if _, err := verify(store); !errors.Is(err, driver.ErrUnfit) {
				t.Fatalf("%s: got %v before the migration, want ErrUnfit", name, err)
			}

			fault.arm(n)
			err := store.Migrate(t.Context())
			failed = fault.disarm()
			if err != nil {
				if !errors.Is(err, errRequestFailed) {
					t.Errorf("%s: got %v, want the error of request %d: %s", name, err, n, failed)
				}
				testenv.Must(t, store.Migrate(t.Context()))
			}
			b.mustClaim(claimOf(newID()), driver.DecisionClaimed)
			if first, err := traits.Of(store).FirstFormat.Recognizes(t.Context(), driver.Record{}); err != nil || first != (name == "the first format") {
				t.Errorf("%s: after request %d failed, Recognizes returned %t and %v", name, n, first, err)
			}
		}
	}
}

func TestFormatThatCouldNotBeDetectedIsLookedUpAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	fault := new(requestFault)
	db := b.interceptedPool(t, func() interceptor { return fault })
	var store *idemsql.Store
	for n, failed := 1, ""; !strings.Contains(failed, "pragma_table_info"); n++ {
		fault.arm(n)
		store, _ = idemsql.New(t.Context(), db)
		if failed = fault.disarm(); failed == "" {
			t.Fatal("New didn't look at the table's columns")
		}
	}

	fault.arm(1)
	if _, err := traits.Of(store).FirstFormat.Recognizes(t.Context(), driver.Record{}); !errors.Is(err, errRequestFailed) || !traits.Of(store).FirstFormat.MayHaveRecords(t.Context()) {
		t.Errorf("got %v, want the request's error and an unknown format", err)
	}
	if first, err := traits.Of(store).FirstFormat.Recognizes(t.Context(), driver.Record{}); err != nil || first || traits.Of(store).FirstFormat.MayHaveRecords(t.Context()) {
		t.Errorf("got %t and %v, want the current format", first, err)
	}
}
