package idempgx_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/differential"
)

func TestIdemPreventsWhateverAPlainTransactionPrevents(t *testing.T) {
	t.Parallel()
	for level, pgxLevel := range map[sql.IsolationLevel]pgx.TxIsoLevel{
		sql.LevelReadCommitted: pgx.ReadCommitted, sql.LevelRepeatableRead: pgx.RepeatableRead, sql.LevelSerializable: pgx.Serializable,
	} {
		t.Run(level.String(), func(t *testing.T) {
			t.Parallel()
			ctx, table := t.Context(), testenv.UniqueName()
			pool := newPool(t, testenv.Backend(t, testenv.Postgres)+"&pool_max_conns=4")
			t.Cleanup(func() { exec(t, pool, "DROP TABLE "+table+", "+table+"_version") })
			store := openStore(t, pool, idemsql.WithTable(table), idemsql.WithTxOptions(sql.TxOptions{Isolation: level}))
			payments, err := idem.New("payments", store, idem.ExactlyOnce)
			testenv.Must(t, err)

			db := stdlib.OpenDBFromPool(pool)
			t.Cleanup(func() { _ = db.Close() })
			bank := differential.Bank{Server: testenv.Postgres, DB: db, Level: level, Prefix: table, Client: contextClient{}}
			bank.CreateTables(t)

			inOwnTx := func(_ string, body differential.Body) error {
				return pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{IsoLevel: pgxLevel}, func(tx pgx.Tx) error { return body(store.Join(ctx, tx)) })
			}
			call := func(key string, body differential.Body) differential.Body {
				return func(ctx context.Context) error { return idem.Do(ctx, key, body, idem.On(payments)) }
			}
			enlisting, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithOwnTransaction())
			testenv.Must(t, err)
			enlist := func(key string, body differential.Body) error {
				return idem.Do(ctx, key, func(ctx context.Context) error {
					return pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{IsoLevel: pgxLevel}, func(tx pgx.Tx) error {
						ctx, err := store.Enlist(ctx, tx)
						if err != nil {
							return err
						}
						return body(ctx)
					})
				}, idem.On(enlisting))
			}
			ways := []differential.Way{
				{Name: "call that enlists", Run: enlist},
				{Name: "outermost call", Run: func(key string, body differential.Body) error { return call(key, body)(ctx) }},
				{Name: "joined call", Run: func(key string, body differential.Body) error { return inOwnTx(key, call(key, body)) }},
				{Name: "nested call", Run: func(key string, body differential.Body) error { return call("outer-"+key, call(key, body))(ctx) }},
			}

			if level != sql.LevelSerializable {
				bank.CheckUnrelatedCalls(t, ways)
			}
			bank.Compare(t, differential.Patterns, differential.Way{Name: "plain", Run: inOwnTx}, ways)
		})
	}
}

// contextClient is a [differential.Client] for the transaction that idempgx.Tx finds.
type contextClient struct{}

func (contextClient) Number(ctx context.Context, query string) (int64, error) {
	return idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (n int64, err error) {
		if err := tx.QueryRow(ctx, query).Scan(&n); !errors.Is(err, pgx.ErrNoRows) {
			return n, err
		}
		return 0, nil
	})(ctx)
}

func (contextClient) Exec(ctx context.Context, statement string) (int64, error) {
	return idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (int64, error) {
		tag, err := tx.Exec(ctx, statement)
		return tag.RowsAffected(), err
	})(ctx)
}
