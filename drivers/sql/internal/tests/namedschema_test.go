package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// withoutPath is a server whose connections can find a table only by its schema.
var withoutPath = server{backend: testenv.Postgres, driver: "postgres", params: "&search_path=%22%22", tablePrefix: "public."}

// newSchema creates a schema whose name needs quotes.
func newSchema(t *testing.T) string {
	t.Helper()
	admin := withoutPath.pool(t, testenv.Backend(t, testenv.Postgres))
	name := "1-" + testenv.UniqueName()
	admin.MustExec(`CREATE SCHEMA "` + name + `"`)
	t.Cleanup(func() {
		testenv.Must(t, errors.Join(testenv.ErrorOf(admin.Exec(`DROP SCHEMA "`+name+`" CASCADE`)), admin.Close()))
	})
	return name
}

// openWithPath creates a table and returns its store, whose search_path has only the given schema.
func openWithPath(t *testing.T, path, table string) *testStore {
	t.Helper()
	b := withoutPath.openTable(t, testenv.Backend(t, testenv.Postgres)+"&search_path=%22"+path+"%22", table)
	testenv.Must(t, b.Migrate(t.Context()))
	return b
}

// claimWhileRunning returns the decision on b's call with a key that running holds.
func (b *testStore) claimWhileRunning(running *testStore, id string) (decision driver.Decision) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 10*time.Second)
	defer cancel()
	_, err := running.transact(ctx, claimOf(id), func(context.Context) error {
		res, err := b.transact(ctx, claimOf(id), useTx)
		decision = res.Claim.Decision
		return err
	})
	testenv.Must(b.t, err)
	return decision
}

func TestConformanceOnATableInASchema(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it repeats TestConformanceOnServers")
	testenv.Backend(t, testenv.Postgres)
	conformance.Run(t, withBatchingPeers(t, withoutPath.harness()))
}

func TestInvalidSchemaNamesAreRefused(t *testing.T) {
	t.Parallel()
	for _, name := range []string{".t", "s.", "db.s.t", "S.t", `"s".t`, "s's.t", "pg_temp.t", strings.Repeat("s", 64) + ".t"} {
		if _, err := idemsql.Steps(idemsql.PostgreSQL, idemsql.WithTable(name)); err == nil {
			t.Errorf("Steps accepted %s", name)
		}
	}
}

func TestOnlyPostgreSQLAcceptsASchema(t *testing.T) {
	t.Parallel()
	const want = "names a schema, which requires PostgreSQL"
	inSchema := idemsql.WithTable("idem.records")
	for _, d := range []idemsql.Dialect{idemsql.SQLite, idemsql.MySQL, idemsql.MariaDB} {
		testenv.WantMessage(t, testenv.ErrorOf(idemsql.Steps(d, inSchema)), want)
	}
	allstores.Each(t, []testenv.Name{testenv.SQLite, testenv.MySQL, testenv.MariaDB}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		_, db := allstores.SQL(t, name)
		testenv.WantMessage(t, testenv.ErrorOf(idemsql.Open(t.Context(), db, inSchema)), want)
	})
}

// If a tool dropped the schema, a new and empty one would let every earlier call run again.
func TestOpenNeverCreatesASchema(t *testing.T) {
	t.Parallel()
	db := withoutPath.pool(t, testenv.Backend(t, testenv.Postgres))
	t.Cleanup(func() { _ = db.Close() })
	missing := testenv.UniqueName()
	testenv.WantMessage(t, testenv.ErrorOf(idemsql.Open(t.Context(), db, idemsql.WithTable(missing+".records"))), missing, "does not exist")

	var schemas int
	testenv.Must(t, db.Get(&schemas, "SELECT count(*) FROM pg_namespace WHERE nspname = $1", missing))
	if schemas != 0 {
		t.Errorf("got %d schemas named %s, want none", schemas, missing)
	}
}

func TestNamedSchemaAndSearchPathReplayEachOthersOutcomes(t *testing.T) {
	t.Parallel()
	schema := newSchema(t)
	named, byPath := openWithPath(t, "", schema+".records"), openWithPath(t, schema, "records")
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		for first, order := range map[string][]*testStore{"named": {named, byPath}, "by path": {byPath, named}} {
			key := fmt.Sprint(g, ", ", first, " first")
			runs := 0
			for _, b := range order {
				op := stores.Operation(t, "payments", b.Store, g)
				testenv.Must(t, idem.Do(t.Context(), key, func(context.Context) error { runs++; return nil }, idem.On(op)))
			}
			if runs != 1 {
				t.Errorf("%s: got %d runs, want 1", key, runs)
			}
		}
	}
}

func TestNamedSchemaSharesLocksOnlyWithItsOwnTable(t *testing.T) {
	t.Parallel()
	schema, elsewhere := newSchema(t), newSchema(t)
	named := openWithPath(t, elsewhere, schema+".Records")
	byPath := openWithPath(t, schema, "Records")
	namesake := openWithPath(t, elsewhere, elsewhere+".Records")

	if got := named.claimWhileRunning(byPath, "a"); got != driver.DecisionInFlight {
		t.Errorf("in the same table, got %v, want %v", got, driver.DecisionInFlight)
	}
	if got := named.claimWhileRunning(namesake, "b"); got != driver.DecisionClaimed {
		t.Errorf("in another schema, got %v, want %v", got, driver.DecisionClaimed)
	}
	for other, want := range map[*testStore]bool{named: true, byPath: true, namesake: false} {
		if got := named.Overlaps(driver.OverlapParams{Other: other.Store}).Overlap; got != want {
			t.Errorf("Overlaps returned %v for %s, want %v", got, other.table, want)
		}
	}
}

func TestJobInANamedSchemaIgnoresTheTransactionsPath(t *testing.T) {
	t.Parallel()
	schema, elsewhere := newSchema(t), newSchema(t)
	outer := openWithPath(t, elsewhere, "records")
	jobs, err := idemsql.Open(t.Context(), outer.db, idemsql.WithTable(schema+".records"))
	testenv.Must(t, err)

	job := claimOf("job")
	job.Input = []byte("input")
	_, err = outer.transact(t.Context(), claimOf("x"), func(ctx context.Context) error { return testenv.ErrorOf(jobs.Schedule(ctx, job)) })
	testenv.Must(t, err)

	var stored int
	testenv.Must(t, outer.db.Get(&stored, `SELECT count(*) FROM "`+schema+`".records`))
	if stored != 1 {
		t.Errorf("the named schema has %d records, want the job", stored)
	}
}

// Such a lock would make a serializable transaction conflict with the claims of unrelated keys.
func TestJoinedClaimInANamedSchemaTakesNoPredicateLock(t *testing.T) {
	t.Parallel()
	b := withoutPath.open(t)
	tx := b.db.MustBegin()
	tx.MustExec("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")

	var locks int
	_, err := b.transact(b.Join(t.Context(), tx), claimOf("x"), func(context.Context) error {
		return tx.Get(&locks, "SELECT count(*) FROM pg_locks WHERE mode = 'SIReadLock' AND relation = CAST('"+b.table+"_pkey' AS regclass)")
	})
	testenv.Must(t, errors.Join(err, tx.Commit()))
	if locks != 0 {
		t.Errorf("the claim took %d predicate locks, want none", locks)
	}
}

func TestSeriesOfReplaysInANamedSchemaCostsOneRoundTripEach(t *testing.T) {
	t.Parallel()
	b, proxy := withoutPath.through(t, openWithPath(t, "", newSchema(t)+".records"))
	caller(withTransaction).beginSeries(t.Context(), b)
	caller(withTransaction).beginSeries(t.Context(), b)

	before := proxy.RoundTrips()
	testenv.Must(t, testenv.ErrorOf(withTransaction(t.Context(), b, claimOf("series"))))
	if got := proxy.RoundTrips() - before; got != 1 {
		t.Errorf("got %d round trips, want 1", got)
	}
}
