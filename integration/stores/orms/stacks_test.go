package orms_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type work = func(context.Context) error

type Note struct{ Text string }

func (Note) Kind() string { return "note" }

// database is a new schema with a table of notes, and both kinds of stores.
type database struct {
	Manager

	standard *idemsql.Store
	table    string // in which the effects are counted
}

func newDatabase(t *testing.T) database {
	t.Helper()
	schema := testenv.UniqueName()
	pool, err := pgxpool.New(t.Context(), testenv.Backend(t, testenv.Postgres)+"&search_path="+schema)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	_, err = pool.Exec(t.Context(), "CREATE SCHEMA "+schema+"; CREATE TABLE notes (id serial, text text)")
	testenv.Must(t, err)

	native, err := idempgx.Open(t.Context(), pool)
	testenv.Must(t, err)
	standard, err := idemsql.Open(t.Context(), stdlib.OpenDBFromPool(pool))
	testenv.Must(t, err)
	t.Cleanup(func() {
		_, err := pool.Exec(context.WithoutCancel(t.Context()), "DROP SCHEMA "+schema+" CASCADE")
		testenv.Must(t, errors.Join(err, native.Close(), standard.DB().Close()))
	})
	return database{Manager{pool, native}, standard, "notes"}
}

// check makes a call that is rolled back, one that is committed, and a duplicate: first in idem's
// transaction, then in one that transact begins.
func (d database) check(t *testing.T, store driver.Driver, write work, transact func(context.Context, work) error) {
	t.Helper()
	op := stores.Operation(t, "notes", store, idem.ExactlyOnce)
	own := func(result error) error {
		return idem.Do(t.Context(), "own", func(ctx context.Context) error { return errors.Join(write(ctx), result) }, idem.On(op))
	}
	joined := func(result error) error {
		return transact(t.Context(), func(ctx context.Context) error {
			return errors.Join(idem.Do(ctx, "joined", write, idem.On(op)), result)
		})
	}

	for before, call := range []func(error) error{own, joined} {
		for i, result := range []error{errors.New("declined"), nil, nil} {
			err := call(result)
			var got int
			testenv.Must(t, d.pool.QueryRow(t.Context(), "SELECT count(*) FROM "+d.table).Scan(&got))
			if want := before + min(i, 1); got != want || !errors.Is(err, result) {
				t.Fatalf("call %d.%d: got %v and %d rows, want %v and %d", before, i, err, got, result, want)
			}
		}
	}
}

func TestGORMWritesInTheTransaction(t *testing.T) {
	t.Parallel()
	create := func(db *gorm.DB) error { return db.Create(&Note{"x"}).Error }
	nested := func(db *gorm.DB) error { return db.Transaction(create) }
	for _, prepare := range []bool{false, true} {
		for _, write := range []func(*gorm.DB) error{create, nested} {
			d := newDatabase(t)
			db, err := gorm.Open(postgres.New(postgres.Config{Conn: d.standard.DB().DB}), &gorm.Config{PrepareStmt: prepare})
			testenv.Must(t, err)
			d.check(t, d.standard, func(ctx context.Context) error { return write(gormIn(ctx, db)) }, func(ctx context.Context, fn work) error {
				return db.Transaction(func(tx *gorm.DB) error { return fn(joinGORM(ctx, d.standard, tx)) })
			})
		}
	}
}

func TestBunWritesInTheTransaction(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	db := bun.NewDB(d.standard.DB().DB, pgdialect.New())
	d.check(t, d.standard, func(ctx context.Context) error {
		_, err := db.NewInsert().Conn(bunIn(ctx, db)).Model(&Note{"x"}).Exec(ctx)
		return err
	}, func(ctx context.Context, fn work) error {
		return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error { return fn(joinBun(ctx, d.standard, tx)) })
	})
}

func TestManagerWritesInTheTransaction(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.check(t, d.store, func(ctx context.Context) error {
		return d.Do(ctx, func(ctx context.Context) error {
			_, err := d.Conn(ctx).Exec(ctx, "INSERT INTO notes DEFAULT VALUES")
			return err
		})
	}, d.Do)
}

func TestRiverInsertsItsJobInTheTransaction(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.table = "river_job"
	migrator, err := rivermigrate.New(riverpgxv5.New(d.pool), nil)
	testenv.Must(t, err)
	_, err = migrator.Migrate(t.Context(), rivermigrate.DirectionUp, nil)
	testenv.Must(t, err)
	client, err := river.NewClient(riverpgxv5.New(d.pool), &river.Config{})
	testenv.Must(t, err)

	d.check(t, d.store, func(ctx context.Context) error {
		tx, _ := idempgx.Tx(ctx)
		_, err := client.InsertTx(ctx, tx, Note{"x"}, nil)
		return err
	}, d.Do)
}
