package orms_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/stores/orms/ent"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// enlisting writes one row in a new enlisted transaction, and commits unless beforeCommit fails.
type enlisting func(ctx context.Context, beforeCommit work) error

// checkEnlisting rolls back, commits and fails, and retries. Then it checks that a job follows
// another key's commit.
func checkEnlisting(t *testing.T, store *idemsql.Store, table string, transact enlisting) {
	t.Helper()
	log := new(testenv.Log)
	payments := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLogger(log.Logger()))
	interrupted := idem.Transient(errors.New("interrupted"))
	for _, c := range []struct {
		beforeCommit, afterCommit, want error
		rows                            int
	}{
		{beforeCommit: interrupted, want: interrupted, rows: 0},
		{afterCommit: interrupted, want: interrupted, rows: 1},
		{want: idem.ErrResultOmitted, rows: 1},
	} {
		err := idem.Do(t.Context(), "interrupted", func(ctx context.Context) error {
			return errors.Join(transact(ctx, func(context.Context) error { return c.beforeCommit }), c.afterCommit)
		}, idem.On(payments))
		if !errors.Is(err, c.want) {
			t.Fatalf("got %v, want %v", err, c.want)
		}
		testenv.Must(t, allstores.WantRows(store.DB(), table, c.rows))
	}

	emails, sent := stores.Operation(t, "emails", store, idem.AtLeastOnce), 0
	send, err := idem.Later(emails, "send", idem.KeyOf(strings.ToLower), func(context.Context, string) error {
		sent++
		return nil
	})
	testenv.Must(t, err)
	testenv.Must(t, idem.Do(t.Context(), "with a job", func(ctx context.Context) error {
		return transact(ctx, func(ctx context.Context) error { return send(ctx, "receipt") })
	}, idem.On(payments)))
	testenv.Must(t, emails.Drain(t.Context()))
	if misuse := log.Lines("misused transaction"); sent != 1 || len(misuse) > 0 {
		t.Errorf("the job ran %d times and idem logged %q, want one run and no misuse", sent, misuse)
	}
}

func TestGORMEnlistsItsTransaction(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.MySQL}, func(t *testing.T, server testenv.Name) {
		t.Helper()
		for _, prepare := range []bool{false, true} {
			opened, pool := allstores.SQL(t, server)
			store, table := opened.(*idemsql.Store), testenv.UniqueName()
			pool.MustExec("CREATE TABLE " + table + " (text text)")
			t.Cleanup(func() { pool.MustExec("DROP TABLE " + table) })
			dialector := postgres.New(postgres.Config{Conn: pool.DB})
			if server == testenv.MySQL {
				dialector = mysql.New(mysql.Config{Conn: pool.DB})
			}
			db, err := gorm.Open(dialector, &gorm.Config{PrepareStmt: prepare})
			testenv.Must(t, err)

			checkEnlisting(t, store, table, func(ctx context.Context, beforeCommit work) error {
				return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
					ctx, err := store.Enlist(ctx, tx.Statement.ConnPool.(gorm.Tx))
					if err != nil {
						return err
					}
					return errors.Join(tx.Table(table).Create(&Note{"x"}).Error, beforeCommit(ctx))
				})
			})
		}
	})
}

func TestBunEnlistsItsTransaction(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	store, db := d.standard, bun.NewDB(d.standard.DB().DB, pgdialect.New())
	checkEnlisting(t, store, d.table, func(ctx context.Context, beforeCommit work) error {
		return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
			ctx, err := store.Enlist(ctx, tx.Tx)
			if err != nil {
				return err
			}
			return errors.Join(testenv.ErrorOf(tx.NewInsert().Model(&Note{"x"}).Exec(ctx)), beforeCommit(ctx))
		})
	})
}

func TestBunsOwnTxIsRefusedWithTheFix(t *testing.T) {
	t.Parallel()
	store := newDatabase(t).standard
	db := bun.NewDB(store.DB().DB, pgdialect.New())
	payments := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLogger(new(testenv.Log).Logger()))

	err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
		return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error { return testenv.ErrorOf(store.Enlist(ctx, tx)) })
	}, idem.On(payments))
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "tx.Tx") {
		t.Errorf("got %v, want an ErrConfig that says to pass tx.Tx", err)
	}
}

func TestEntEnlistsItsTransactionAndRunsNoRollbackHookAfterACommit(t *testing.T) {
	t.Parallel()
	d, _ := newEntClient(t)
	store, client := d.standard, ent.NewClient(ent.Driver(entsql.OpenDB(dialect.Postgres, d.standard.DB().DB)))
	rollbacks := 0
	checkEnlisting(t, store, d.table, func(ctx context.Context, beforeCommit work) error {
		tx, err := client.Tx(ctx)
		testenv.Must(t, err)
		tx.OnRollback(func(next ent.Rollbacker) ent.Rollbacker {
			rollbacks++
			return next
		})
		ctx, err = store.Enlist(ctx, tx)
		testenv.Must(t, err)

		if err := errors.Join(tx.Wallet.Create().SetTenant("north").SetCents(1).Exec(ctx), beforeCommit(ctx)); err != nil {
			return errors.Join(err, tx.Rollback())
		}
		return tx.Commit()
	})
	if rollbacks != 1 {
		t.Errorf("the rollback hook ran %d times, want once", rollbacks)
	}
}

func TestGuideToEnlistShowsTheTestedCalls(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../docs/how-to/use-transactions.md")
	testenv.Must(t, err)
	tested, err := os.ReadFile("enlist_test.go")
	testenv.Must(t, err)

	calls := regexp.MustCompile("\\| `(store.Enlist[^`]*)`").FindAllStringSubmatch(string(guide), -1)
	if len(calls) < 3 {
		t.Errorf("got %d calls, want at least one for each ORM", len(calls))
	}
	for _, call := range calls {
		if !strings.Contains(string(tested), call[1]) {
			t.Errorf("enlist_test.go does not have %s", call[1])
		}
	}
}
