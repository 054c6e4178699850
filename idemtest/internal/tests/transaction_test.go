package tests_test

import (
	"context"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestTransactionalEffectCountsAsAUseOfTheTransaction(t *testing.T) {
	t.Parallel()
	observer := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeTransaction {
			t.Errorf("got the notice %v, want none", n.Err)
		}
	}})
	onSQLite := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		return allstores.Open(tb, testenv.SQLite)
	})

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		op, err := idem.New("deposits", p.Store(), idem.ExactlyOnce, observer)
		p.Must(err)
		book := p.Effect("book", idemtest.Transactional())
		return idemtest.Func(func(ctx context.Context) (string, error) {
			return idem.Execute(ctx, "k", func(ctx context.Context) (string, error) { return book.Do(ctx, "") }, idem.On(op))
		})
	}, onSQLite)
}

func TestEffectIsRolledBackWithTheTransactionOfTheService(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each fault at each point")
	db := sqlx.MustOpen("postgres", testenv.Backend(t, testenv.Postgres))
	t.Cleanup(func() { _ = db.Close() })
	table := testenv.UniqueName()
	store, err := idemsql.Open(t.Context(), db, idemsql.WithTable(table))
	testenv.Must(t, err)
	t.Cleanup(func() { db.MustExec("DROP TABLE " + table + ", " + table + "_version") })
	emptied := idemtest.WithStore(func(testing.TB) driver.Driver {
		db.MustExec("DELETE FROM " + table)
		return store
	})

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		op, err := idem.New("transfers", p.Store(), idem.ExactlyOnce)
		p.Must(err)
		return idemtest.Do(func(ctx context.Context) error {
			tx, err := db.BeginTxx(ctx, nil)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()

			for _, name := range []string{"debit", "credit"} {
				effect := p.Effect(name, idemtest.Transactional())
				book := func(ctx context.Context) (string, error) { return effect.Do(ctx, "") }
				if _, err := idem.Execute(store.Join(ctx, tx), name, book, idem.On(op)); err != nil {
					return err
				}
			}
			return tx.Commit()
		})
	}, emptied)
}
