package explore_test

import (
	"context"
	"database/sql"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/drivers/pgx/idempgxtest"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/integration/stores/orms/ent"
	"github.com/idem-go/idem/integration/stores/orms/ent/wallet"
	"github.com/idem-go/idem/internal/testenv"
)

// transaction has the steps of a payment, in one library's own calls.
type transaction struct {
	enlist           func() error
	debit, credit    func() error
	commit, rollback func() error
}

type beginFunc func(context.Context) (transaction, error)

// library is a way to reach a database.
type library struct {
	name    string
	servers []server
	// open returns the store, and a function that sets the library up in a process.
	open func(*testing.T, database) (driver.Driver, func(*idemtest.Process) beginFunc)
}

// The first server of each library is the one that every run tests, so they're spread over the
// databases.
var libraries = []library{
	{"sql", []server{postgresOnPq, postgresOnPgx, mySQL, mariaDB, sqlite}, onView(standard)},
	{"sqlx", []server{mariaDB, postgresOnPgx, postgresOnPq, mySQL, sqlite}, onView(withSqlx)},
	{"GORM", []server{mySQL, postgresOnPgx, postgresOnPq, mariaDB}, onView(withGORM(false))},
	{"GORM with PrepareStmt", []server{postgresOnPgx, postgresOnPq, mySQL, mariaDB}, onView(withGORM(true))},
	{"bun", []server{postgresOnPgx, postgresOnPq}, onView(withBun)},
	{"ent", []server{sqlite, postgresOnPgx, postgresOnPq, mySQL, mariaDB}, onView(withEnt)},
	{"pgx", []server{postgresOnPgx}, openPgx},
}

// Wallet is the model for sqlx, GORM, and bun.
type Wallet struct {
	ID     int64  `bun:",pk,autoincrement" db:"id"`
	Tenant string `bun:"tenant"            db:"tenant"`
	Cents  int64  `bun:"cents"             db:"cents"`
}

const (
	debit  = "UPDATE wallets SET cents = cents - 500 WHERE tenant = 'ann'"
	credit = "INSERT INTO wallets (tenant, cents) VALUES ('shop', 500)"
)

// view is what a process gives a library that's built on database/sql.
type view struct {
	process *idemtest.Process
	server  server
	db      *sql.DB
	store   *idemsql.Store
}

func onView(setUp func(view) beginFunc) func(*testing.T, database) (driver.Driver, func(*idemtest.Process) beginFunc) {
	return func(t *testing.T, d database) (driver.Driver, func(*idemtest.Process) beginFunc) {
		t.Helper()
		store, err := idemsql.Open(t.Context(), d.db)
		testenv.Must(t, err)
		return store, func(p *idemtest.Process) beginFunc {
			return setUp(view{process: p, server: d.server, db: p.DB(d.db), store: store})
		}
	}
}

func standard(v view) beginFunc {
	return func(ctx context.Context) (transaction, error) {
		tx, err := v.db.BeginTx(ctx, nil)
		return transaction{
			enlist: func() error { return testenv.ErrorOf(v.store.Enlist(ctx, tx)) },
			debit:  func() error { return testenv.ErrorOf(tx.ExecContext(ctx, debit)) },
			credit: func() error { return testenv.ErrorOf(tx.ExecContext(ctx, credit)) },
			commit: tx.Commit, rollback: tx.Rollback,
		}, err
	}
}

func withSqlx(v view) beginFunc {
	db := sqlx.NewDb(v.db, v.server.driver)
	return func(ctx context.Context) (transaction, error) {
		tx, err := db.BeginTxx(ctx, nil)
		if err != nil {
			return transaction{}, err
		}
		return transaction{
			enlist: func() error { return testenv.ErrorOf(v.store.Enlist(ctx, tx)) },
			debit: func() error {
				var ann Wallet
				if err := tx.GetContext(ctx, &ann, tx.Rebind("SELECT id, cents FROM wallets WHERE tenant = ?"), "ann"); err != nil {
					return err
				}
				ann.Cents -= 500
				return testenv.ErrorOf(tx.NamedExecContext(ctx, "UPDATE wallets SET cents = :cents WHERE id = :id", ann))
			},
			credit: func() error { return testenv.ErrorOf(tx.ExecContext(ctx, credit)) },
			commit: tx.Commit, rollback: tx.Rollback,
		}, nil
	}
}

// withGORM never calls WithContext, like many programs.
func withGORM(prepare bool) func(view) beginFunc {
	return func(v view) beginFunc {
		dialector := postgres.New(postgres.Config{Conn: v.db})
		if v.server.name != testenv.Postgres {
			dialector = mysql.New(mysql.Config{Conn: v.db})
		}
		db, err := gorm.Open(dialector, &gorm.Config{PrepareStmt: prepare, Logger: logger.Discard})
		v.process.Must(err)

		return func(ctx context.Context) (transaction, error) {
			tx := db.Begin()
			return transaction{
				enlist: func() error { return testenv.ErrorOf(v.store.Enlist(ctx, tx.Statement.ConnPool.(gorm.Tx))) },
				debit: func() error {
					return tx.Model(&Wallet{}).Where("tenant = ?", "ann").Update("cents", gorm.Expr("cents - ?", 500)).Error
				},
				credit: func() error { // a savepoint with a random name
					return tx.Transaction(func(tx *gorm.DB) error { return tx.Create(&Wallet{Tenant: "shop", Cents: 500}).Error })
				},
				commit:   func() error { return tx.Commit().Error },
				rollback: func() error { return tx.Rollback().Error },
			}, tx.Error
		}
	}
}

func withBun(v view) beginFunc {
	db := bun.NewDB(v.db, pgdialect.New())
	return func(ctx context.Context) (transaction, error) {
		tx, err := db.BeginTx(ctx, nil)
		return transaction{
			enlist: func() error { return testenv.ErrorOf(v.store.Enlist(ctx, tx.Tx)) },
			debit: func() error {
				return testenv.ErrorOf(tx.NewUpdate().Model(&Wallet{}).Set("cents = cents - ?", 500).Where("tenant = ?", "ann").Exec(ctx))
			},
			credit: func() error {
				return testenv.ErrorOf(tx.NewInsert().Model(&Wallet{Tenant: "shop", Cents: 500}).Exec(ctx))
			},
			commit: tx.Commit, rollback: tx.Rollback,
		}, err
	}
}

func withEnt(v view) beginFunc {
	dialects := map[string]string{"pgx": dialect.Postgres, "postgres": dialect.Postgres, "mysql": dialect.MySQL, "sqlite": dialect.SQLite}
	client := ent.NewClient(ent.Driver(entsql.OpenDB(dialects[v.server.driver], v.db)))
	return func(ctx context.Context) (transaction, error) {
		tx, err := client.Tx(ctx)
		return transaction{
			enlist: func() error { return testenv.ErrorOf(v.store.Enlist(ctx, tx)) },
			debit:  func() error { return tx.Wallet.Update().Where(wallet.Tenant("ann")).AddCents(-500).Exec(ctx) },
			credit: func() error { return tx.Wallet.Create().SetTenant("shop").SetCents(500).Exec(ctx) },
			commit: tx.Commit, rollback: tx.Rollback,
		}, err
	}
}

func openPgx(t *testing.T, d database) (driver.Driver, func(*idemtest.Process) beginFunc) {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), d.dsn)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	store, err := idempgx.Open(t.Context(), pool)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, store.Close()) })

	return store, func(p *idemtest.Process) beginFunc {
		pool := idempgxtest.Pool(p, pool)
		return func(ctx context.Context) (transaction, error) {
			tx, err := pool.Begin(ctx)
			return transaction{
				enlist:   func() error { return testenv.ErrorOf(store.Enlist(ctx, tx)) },
				debit:    func() error { return testenv.ErrorOf(tx.Exec(ctx, debit)) },
				credit:   func() error { return tx.QueryRow(ctx, credit+" RETURNING id").Scan(new(int64)) },
				commit:   func() error { return tx.Commit(ctx) },
				rollback: func() error { return tx.Rollback(ctx) },
			}, err
		}
	}
}
