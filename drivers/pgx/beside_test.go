package idempgx_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestHookRefusesOnlyStatementsOfTheProgramBesideItsTransaction(t *testing.T) {
	t.Parallel()
	config, err := pgxpool.ParseConfig(newShop(t).url)
	testenv.Must(t, err)
	refusals := make(chan error, 100)
	config.MaxConns = 3
	config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
		keep, err := idempgx.RefuseBesideTransaction(ctx, conn)
		if err != nil {
			refusals <- err
		}
		return keep, nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	store := openStore(t, pool)
	orders, err := idem.New("orders", store, idem.ExactlyOnce)
	testenv.Must(t, err)
	mails, err := idem.New("mails", store, idem.AtLeastOnce)
	testenv.Must(t, err)
	onPool := func(ctx context.Context) error {
		_, err := pool.Exec(ctx, "SELECT 1")
		return err
	}

	testenv.Must(t, idem.Do(t.Context(), "allowed", func(ctx context.Context) error {
		tx, _ := idempgx.Tx(ctx)
		return errors.Join(write(ctx, tx), idem.Do(ctx, "mail", onPool, idem.On(mails)), mails.Verify(ctx),
			onPool(driver.HideTransactions(ctx)), idem.AfterCommit(ctx, func(ctx context.Context) { _ = onPool(ctx) }))
	}, idem.On(orders)))
	if len(refusals) > 0 {
		t.Fatalf("a right statement was refused: %v", <-refusals)
	}

	testenv.Must(t, idem.Do(t.Context(), "refused", onPool, idem.On(orders)))
	if len(refusals) != 1 || !errors.Is(<-refusals, driver.ErrInvalid) {
		t.Error("the statement on the pool was not refused with ErrInvalid")
	}
}

// lines passes on what is logged.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func TestFunctionThatWaitsForItsOwnConnectionIsTold(t *testing.T) {
	t.Parallel()
	logged := make(lines, 100)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		for line := range logged {
			if strings.Contains(line, "outside their transactions wait for each other") {
				return
			}
		}
	}()

	s := newShop(t)
	var err error
	s.op, err = idem.New("shop", s.store, idem.ExactlyOnce, idem.WithLogger(slog.New(slog.NewTextHandler(logged, nil))))
	testenv.Must(t, err)
	err = s.do(ctx, func(ctx context.Context, _ pgx.Tx) error { return s.pool.Ping(ctx) })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the call to wait until the warning has ended it", err)
	}
}

func TestPlainHandlerRunsAgainAfterAConflictInAnyKindOfStatement(t *testing.T) {
	t.Parallel()
	const (
		deadlock = "SELECT fail('40P01')"
		function = `CREATE FUNCTION fail(code text) RETURNS int LANGUAGE plpgsql AS 'BEGIN RAISE USING ERRCODE = code; END';
			CREATE TABLE copies (code text CHECK (fail(code) = 0))`
	)
	for name, row := range map[string]struct {
		fail func(context.Context, pgx.Tx) error
		runs int
	}{
		"Exec": {func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Exec(ctx, deadlock); return err }, 2},
		"QueryRow": {func(ctx context.Context, tx pgx.Tx) error {
			return tx.QueryRow(ctx, "SELECT fail('40001')").Scan(new(int))
		}, 2},
		"Query": {func(ctx context.Context, tx pgx.Tx) error {
			rows, _ := tx.Query(ctx, deadlock)
			_, err := pgx.CollectRows(rows, pgx.RowTo[int])
			return err
		}, 2},
		"SendBatch": {func(ctx context.Context, tx pgx.Tx) error {
			batch := new(pgx.Batch)
			batch.Queue(deadlock)
			return tx.SendBatch(ctx, batch).Close()
		}, 2},
		"CopyFrom": {func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{"copies"}, []string{"code"}, pgx.CopyFromRows([][]any{{"40P01"}}))
			return err
		}, 2},
		"savepoint": {func(ctx context.Context, tx pgx.Tx) error {
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { _, err := tx.Exec(ctx, deadlock); return err })
		}, 2},
		"no conflict": {func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Exec(ctx, "SELECT fail('55P03')"); return err }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, runs := newShop(t), 0
			exec(t, s.pool, function)
			protect, err := idemhttp.New(s.op, idemhttp.WithoutPrincipal())
			testenv.Must(t, err)
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
			r.Header.Set("Idempotency-Key", "k")

			protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				tx, _ := idempgx.Tx(r.Context())
				err := write(r.Context(), tx)
				if runs++; runs == 1 {
					err = row.fail(r.Context(), tx)
				}
				if err != nil {
					http.Error(w, "the order was not booked", http.StatusInternalServerError)
					return
				}
				w.WriteHeader(http.StatusCreated)
			})).ServeHTTP(httptest.NewRecorder(), r)

			if runs != row.runs {
				t.Errorf("the handler ran %d times, want %d", runs, row.runs)
			}
			s.wantEffects(t, row.runs-1)
		})
	}
}
