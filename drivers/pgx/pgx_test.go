package idempgx_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func newPool(tb testing.TB, address string) *pgxpool.Pool {
	tb.Helper()
	pool, err := pgxpool.New(tb.Context(), address)
	testenv.Must(tb, err)
	tb.Cleanup(pool.Close)
	return pool
}

func openStore(tb testing.TB, pool *pgxpool.Pool, opts ...idemsql.Option) *idempgx.Store {
	tb.Helper()
	store, err := idempgx.Open(tb.Context(), pool, opts...)
	testenv.Must(tb, err)
	tb.Cleanup(func() { _ = store.Close() })
	return store
}

func exec(tb testing.TB, pool *pgxpool.Pool, text string) {
	tb.Helper()
	_, err := pool.Exec(context.WithoutCancel(tb.Context()), text)
	testenv.Must(tb, err)
}

// shop is a new schema with a table of effects, on a pool of one connection.
type shop struct {
	url   string
	pool  *pgxpool.Pool
	store *idempgx.Store
	op    *idem.Operation
}

func newShop(t *testing.T, opts ...idemsql.Option) *shop {
	t.Helper()
	schema := testenv.UniqueName()
	s := &shop{url: testenv.Backend(t, testenv.Postgres) + "&pool_max_conns=1&search_path=" + schema}
	s.pool = newPool(t, s.url)
	exec(t, s.pool, "CREATE SCHEMA "+schema+"; CREATE TABLE effects (id text)")
	t.Cleanup(func() { exec(t, s.pool, "DROP SCHEMA "+schema+" CASCADE") })
	s.store = openStore(t, s.pool, opts...)

	var err error
	s.op, err = idem.New("shop", s.store, idem.ExactlyOnce)
	testenv.Must(t, err)
	return s
}

func (s *shop) do(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return s.doKey(ctx, "key", fn)
}

func (s *shop) doKey(ctx context.Context, key string, fn func(context.Context, pgx.Tx) error) error {
	_, err := idem.Execute(ctx, key, idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (bool, error) {
		return true, fn(ctx, tx)
	}), idem.On(s.op))
	return err
}

func (s *shop) wantEffects(t *testing.T, want int) {
	t.Helper()
	var got int
	testenv.Must(t, s.pool.QueryRow(t.Context(), "SELECT count(*) FROM effects").Scan(&got))
	if got != want {
		t.Errorf("got %d effects, want %d", got, want)
	}
}

const insert = "INSERT INTO effects VALUES ('x')"

func write(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, insert)
	return err
}

func TestExampleRuns(t *testing.T) {
	s := newShop(t)
	t.Setenv("DATABASE_URL", s.url)
	Example()
	s.wantEffects(t, 1)
}

func TestCopiesBatchesAndSavepointsArePartOfTheTransaction(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for _, want := range []error{errors.New("declined"), nil, nil} {
		got := s.do(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{"effects"}, []string{"id"}, pgx.CopyFromRows([][]any{{"x"}}))
			testenv.Must(t, err)
			var batch pgx.Batch
			batch.Queue(insert)
			testenv.Must(t, tx.SendBatch(ctx, &batch).Close())
			testenv.Must(t, pgx.BeginFunc(ctx, tx, func(inner pgx.Tx) error { return write(ctx, inner) }))
			return want
		})
		if !errors.Is(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	s.wantEffects(t, 3)
}

func TestJoinedCallEndsWithItsTransaction(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for i, end := range []func(pgx.Tx, context.Context) error{pgx.Tx.Rollback, pgx.Tx.Commit, pgx.Tx.Commit} {
		tx, err := s.pool.Begin(t.Context())
		testenv.Must(t, err)
		testenv.Must(t, errors.Join(s.do(s.store.Join(t.Context(), tx), write), end(tx, t.Context())))
		s.wantEffects(t, min(i, 1))
	}
}

func TestMisusedTransactionIsExplainedAndRolledBack(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for want, misuse := range map[string]func(pgx.Tx, context.Context) error{
		"must not call Commit":            pgx.Tx.Commit,
		"rolled back its own transaction": pgx.Tx.Rollback,
		"close all rows": func(tx pgx.Tx, ctx context.Context) error {
			_, err := tx.Query(ctx, "SELECT 1") //nolint:gocritic,sqlclosecheck // the mistake under test
			return err
		},
		"return every statement's error": func(tx pgx.Tx, ctx context.Context) error {
			_, _ = tx.Exec(ctx, "SELECT 1/0")
			return nil
		},
	} {
		_, err := idem.Execute(t.Context(), testenv.UniqueName(), idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (bool, error) {
			return true, errors.Join(write(ctx, tx), misuse(tx, ctx))
		}), idem.On(s.op))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	s.wantEffects(t, 0)
}

func TestIsolationLevelIsThatOfTheOption(t *testing.T) {
	t.Parallel()
	s := newShop(t, idemsql.WithTxOptions(sql.TxOptions{Isolation: sql.LevelSerializable}))
	var got string
	testenv.Must(t, s.do(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, "SHOW transaction_isolation").Scan(&got)
	}))
	if got != "serializable" {
		t.Errorf("got %q, want serializable", got)
	}
}

func TestCallOnAPoolOfOneTakesTwoRoundTrips(t *testing.T) {
	t.Parallel()
	address, err := url.Parse(newShop(t).url)
	testenv.Must(t, err)
	proxy, err := faults.NewProxy(address.Host)
	testenv.Must(t, err)
	defer proxy.Close()
	address.Host = proxy.Addr()
	pool := newPool(t, address.String())

	db := stdlib.OpenDBFromPool(pool)
	defer db.Close()
	standard, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)

	for name, store := range map[idem.Alias]driver.Driver{"standard": standard, "native": openStore(t, pool)} {
		op, err := idem.New(name, store, idem.AtLeastOnce)
		testenv.Must(t, err)
		least := 100
		for i := range 8 { // some calls prepare, ping or sweep
			before := proxy.RoundTrips()
			testenv.Must(t, idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)))
			least = min(least, proxy.RoundTrips()-before)
		}
		if least != 2 {
			t.Errorf("%s: got %d round trips, want 2", name, least)
		}
	}
}
