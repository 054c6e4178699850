package tests_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

type tenantSchemaKey struct{}

// addTenant creates a schema that has a table of idem's, and returns its name.
func (x till) addTenant() string {
	x.t.Helper()
	schema := testenv.UniqueName()
	x.execute("CREATE SCHEMA " + schema)
	admin := x.DB
	x.t.Cleanup(func() { testenv.Must(x.t, testenv.ErrorOf(admin.Exec("DROP SCHEMA "+schema+" CASCADE"))) })

	db, err := sql.Open("pgx", x.place.DSN+"&search_path="+schema)
	testenv.Must(x.t, err)
	defer db.Close()
	testenv.Must(x.t, testenv.ErrorOf(idemsql.Open(x.t.Context(), db, idemsql.WithTable(x.Prefix))))
	return schema
}

// withTenantHook returns a till whose pool puts the context's tenant first on the search path.
func (x till) withTenantHook() till {
	x.t.Helper()
	selectTenant := func(ctx context.Context, conn *pgx.Conn) error {
		path := "public"
		if tenant, ok := ctx.Value(tenantSchemaKey{}).(string); ok {
			path = tenant + ", public"
		}
		return testenv.ErrorOf(conn.Exec(ctx, "SET search_path = "+path))
	}
	config, err := pgx.ParseConfig(x.place.DSN)
	testenv.Must(x.t, err)

	hooked := *x.bank
	hooked.DB = stdlib.OpenDB(*config, stdlib.OptionAfterConnect(selectTenant), stdlib.OptionResetSession(selectTenant))
	x.t.Cleanup(func() { _ = hooked.DB.Close() })
	hooked.store = hooked.newStore()
	return till{&hooked}
}

func TestMarkFollowsItsRecordWhenTheTransactionSetsASearchPath(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.Postgres)
	tenant := x.addTenant()
	x.want(x.process(), func(ctx context.Context) error {
		tx := x.store.DB().MustBeginTx(ctx, nil)
		tx.MustExec("SET LOCAL search_path = " + tenant + ", public")
		return errors.Join(testenv.ErrorOf(x.store.Enlist(ctx, tx)), x.addEntry(ctx, tx.Tx), tx.Commit(), errInterrupted)
	}, errInterrupted, 1)
	x.want(x.process(), x.mustNotRun, idem.ErrResultOmitted, 1)
}

func TestTenantsWithTheirOwnTablesHaveSeparateMarks(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.Postgres)
	asTenant := context.WithValue(t.Context(), tenantSchemaKey{}, x.addTenant())
	x = x.withTenantHook()

	_ = idem.Do(asTenant, "k", x.payThen(errInterrupted), idem.On(x.process()))
	x.want(x.process(), x.rollBack, errInterrupted, 1)
	x.want(x.process(), x.pay, nil, 2)
	if err := idem.Do(asTenant, "k", x.mustNotRun, idem.On(x.process())); !errors.Is(err, idem.ErrResultOmitted) {
		t.Errorf("the tenant's retry returned %v, want ErrResultOmitted", err)
	}
}

func TestEnlistRefusesATransactionThatCannotSeeTheRecordOnPostgres(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.Postgres)
	tenant := x.addTenant()
	x = x.withTenantHook()

	selectTenantTooLate := func(ctx context.Context) error { return x.pay(context.WithValue(ctx, tenantSchemaKey{}, tenant)) }
	x.want(x.process(), selectTenantTooLate, idem.ErrConfig, 0)

	loseClaimInAFailover := func(ctx context.Context) error {
		x.execute("DELETE FROM " + x.Prefix)
		return x.pay(ctx)
	}
	x.want(x.process(), loseClaimInAFailover, idem.ErrConfig, 0)
	x.wantLogged(2, "misused transaction", "cannot see the key's record")
}

// routingStore is a program's own driver, which embeds one store and runs its transactions on
// another.
type routingStore struct {
	*idemsql.Store

	tenant *idemsql.Store
}

func (r routingStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return r.tenant.Transact(ctx, p, fn)
}

func TestCorrectedExactlyOnceKeyRunsAgainThroughADriverThatRoutesToAnotherStore(t *testing.T) {
	t.Parallel()
	x, other := openTill(t, testenv.SQLite), openTill(t, testenv.SQLite)
	routed := x.operation("payments", routingStore{Store: other.store, tenant: x.store}, idem.ExactlyOnce)
	pay := func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		return x.addEntry(ctx, tx.Tx)
	}
	x.want(routed, pay, nil, 1)

	seen, _, err := x.payments().Inspect(t.Context(), "k")
	testenv.Must(t, err)
	testenv.Must(t, x.payments().Correct(t.Context(), "k", idem.NotRun(), idem.IfUnchanged(seen)))
	x.want(routed, pay, nil, 2)
}

func TestJobGoesIntoTheTableOfTheTenantThatClaimedTheKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ suffix, pathOfJob string }{
		"after a change of path": {"_tenant", "public"},
		"with a colon in a name": {":tenant", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := openTill(t, testenv.Postgres)
			schema := x.addTenant()
			tenant := `"` + schema + c.suffix + `"`
			x.execute("ALTER SCHEMA " + schema + " RENAME TO " + tenant)
			defer x.execute("ALTER SCHEMA " + tenant + " RENAME TO " + schema)

			job := claimOf("job")
			job.Input = []byte("input")
			b := &testStore{Store: x.withTenantHook().store}
			_, err := b.transact(context.WithValue(t.Context(), tenantSchemaKey{}, tenant), claimOf("order"), func(ctx context.Context) error {
				tx, _ := idemsql.Tx(ctx)
				tx.MustExec("SET LOCAL search_path = " + cmp.Or(c.pathOfJob, tenant))
				defer tx.MustExec("SET LOCAL search_path = " + tenant)
				return testenv.ErrorOf(b.Schedule(ctx, job))
			})
			testenv.Must(t, err)
			testenv.Must(t, allstores.WantRows(x.store.DB(), tenant+"."+x.Prefix, 2))
		})
	}
}

func TestJobOfAnotherStoreGoesIntoTheFirstTableOnTheClaimsPath(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.Postgres)
	tenant := x.addTenant()
	b := &testStore{Store: x.withTenantHook().store}
	jobTable := x.Prefix + "_jobs"
	jobs, err := idemsql.Open(t.Context(), b.DB(), idemsql.WithTable(jobTable))
	testenv.Must(t, err)
	defer x.execute("DROP TABLE " + jobTable + ", " + jobTable + "_version")

	for _, c := range []struct{ path, schema string }{
		{tenant + " --", "public"}, // the comment keeps the hook from adding public
		{tenant, "public"},
		{tenant, tenant},
	} {
		if c.schema == tenant {
			x.execute("CREATE TABLE " + tenant + "." + jobTable + " (LIKE " + jobTable + " INCLUDING ALL)")
		}
		_, err := b.transact(context.WithValue(t.Context(), tenantSchemaKey{}, c.path), claimOf(newID()), func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			tx.MustExec("SET LOCAL search_path = pg_catalog")
			defer tx.MustExec("SET LOCAL search_path = " + tenant)
			return testenv.ErrorOf(jobs.Schedule(ctx, withInput(claimOf(newID()))))
		})
		testenv.Must(t, err)
		testenv.Must(t, allstores.WantRows(x.store.DB(), c.schema+"."+jobTable, 1))
		x.execute("DELETE FROM " + c.schema + "." + jobTable)
	}
}
