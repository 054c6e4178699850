package programs

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/production"
	"github.com/idem-go/idem/internal/testenv"
)

// Of the two stores of each set-up, only the second has WithPassiveHooks.
func TestProgramsInTheSetUpOfACompany(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) *store{
		"otelpgx": openTracedPgx, "otelsql-mariadb": openTracedMariaDB, "redisotel": openTracedRedis,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			awaitTurn(t)
			open(t).check(t)
		})
	}
}

func newEffectsTable(t testing.TB, d *production.Database) string {
	t.Helper()
	table := testenv.UniqueName()
	d.CreateTable(t, table, "program VARCHAR(40) NOT NULL, run VARCHAR(40) NOT NULL")
	d.Admin.MustExec("CREATE INDEX " + table + "_program ON " + table + " (program, run)")
	return table
}

func openTracedPgx(t testing.TB) *store {
	t.Helper()
	d := production.Postgres(t)
	effects := &pgxDatabase{pool: production.PgxPool(t, d.DSN+"&pool_max_conns=100"), direct: newPgxPool(t, d.DSN), table: newEffectsTable(t, d)}

	plain, err := idempgx.Open(t.Context(), effects.pool, idemsql.WithTable(d.NewTable(t)))
	testenv.Must(t, err)
	batched, err := idempgx.Open(testenv.ForceBatches(t)(t).Context(), effects.pool, idemsql.WithTable(d.NewTable(t)), idemsql.WithPassiveHooks())
	testenv.Must(t, err)
	t.Cleanup(func() {
		_ = plain.Close()
		_ = batched.Close()
	})

	effects.store = plain
	return &store{name: "postgres", db: effects, drivers: [2]driver.Driver{plain, batched}}
}

func openTracedMariaDB(t testing.TB) *store {
	t.Helper()
	d := production.MariaDB(t)
	effects := &sqlDatabase{db: d.Open(t, impatient(d.DSN), 4*atOnce), direct: d.Admin, table: newEffectsTable(t, d)}

	plain, err := idemsql.Open(t.Context(), effects.db, idemsql.WithTable(d.NewTable(t)))
	testenv.Must(t, err)
	batched, err := idemsql.Open(testenv.ForceBatches(t)(t).Context(), effects.db, idemsql.WithTable(d.NewTable(t)), idemsql.WithPassiveHooks())
	testenv.Must(t, err)

	effects.store = plain
	return &store{name: "mariadb", db: effects, drivers: [2]driver.Driver{plain, batched}}
}

func openTracedRedis(t testing.TB) *store {
	t.Helper()
	options, err := redis.ParseURL(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	client := production.Redis(t, options)

	plain, err := idemgoredis.New(client, idemredis.WithPrefix(testenv.UniqueName()+":"))
	testenv.Must(t, err)
	pipelined, err := idemgoredis.New(client, idemredis.WithPrefix(testenv.UniqueName()+":"), idemredis.WithPassiveHooks())
	testenv.Must(t, err)
	return &store{name: "redis", drivers: [2]driver.Driver{plain, pipelined}}
}
