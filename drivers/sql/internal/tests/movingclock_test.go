package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// SQLite's own clock stands still during a statement, but a program can replace unixepoch with a
// function whose clock doesn't. These tests use one that advances at every reading.

// registerMovingClock must run before any test opens a connection.
func registerMovingClock() {
	var readings atomic.Int64
	sqlite.MustRegisterScalarFunction("moving_clock", 0, func(*sqlite.FunctionContext, []sqldriver.Value) (sqldriver.Value, error) {
		return float64(time.Now().UnixMilli()+readings.Add(1)) / 1000, nil
	})
}

type movingClockConnector struct {
	driver sqldriver.Driver
	dsn    string
}

func (c movingClockConnector) Driver() sqldriver.Driver { return c.driver }

func (c movingClockConnector) Connect(context.Context) (sqldriver.Conn, error) {
	conn, err := c.driver.Open(c.dsn)
	return movingClockConn{conn}, err
}

// movingClockConn hides the connection's optional methods, so every statement goes through Prepare.
type movingClockConn struct{ sqldriver.Conn }

func (c movingClockConn) Prepare(query string) (sqldriver.Stmt, error) {
	return c.Conn.Prepare(strings.ReplaceAll(query, "unixepoch('subsec')", "moving_clock()"))
}

func setupWithMovingClock(t *testing.T) *testStore {
	t.Helper()
	path := filepath.Join(t.TempDir(), "test.db")
	dsn := idemsql.SQLiteDSN(path)
	plain, err := sql.Open("sqlite", dsn)
	testenv.Must(t, err)
	testenv.Must(t, plain.Close())

	db := sqlx.NewDb(sql.OpenDB(movingClockConnector{plain.Driver(), dsn}), "sqlite")
	t.Cleanup(func() { _ = db.Close() })
	return setupPool(t, path, db)
}

func TestGrantMatchesItsRecordEvenIfTheClockMovesDuringTheClaim(t *testing.T) {
	t.Parallel()
	b := setupWithMovingClock(t)
	claim := func(situation string) (driver.ClaimParams, driver.ClaimResult) {
		t.Helper()
		p := claimOf("key")
		granted := b.mustClaim(p, driver.DecisionClaimed)
		read, err := b.Inspect(t.Context(), driver.InspectParams{Key: p.Key})
		testenv.Must(t, err)
		if r := read.Record; r.Fence != granted.Fence || r.Generation != granted.Generation || !r.ClaimedAt.Equal(granted.ClaimedAt) {
			t.Errorf("%s: the claim returned %+v, but stored %+v", situation, granted, r)
		}
		return p, granted
	}

	first, _ := claim("new key")
	testenv.Must(t, testenv.ErrorOf(b.Release(t.Context(), releaseOf(first))))
	second, _ := claim("released key")
	b.mustComplete(second, "paid")
	b.db.MustExec("UPDATE idem_records SET ended_at = 1")
	if _, granted := claim("expired key"); granted.Attempt != 1 {
		t.Errorf("the expired key is on attempt %d, want a new generation", granted.Attempt)
	}
}

func TestRerunFindsEarlierWorkEvenIfTheClockMovedDuringTheClaim(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		opts []idem.OperationOption
		pay  func(context.Context, *testStore) error
	}{
		"enlisted transaction": {[]idem.OperationOption{idem.WithOwnTransaction()}, func(ctx context.Context, b *testStore) error {
			tx, err := b.db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			if ctx, err = b.Enlist(ctx, tx); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "INSERT INTO effects (id) VALUES ('payment')"); err != nil {
				return err
			}
			return tx.Commit()
		}},
		"step": {nil, func(ctx context.Context, b *testStore) error {
			return testenv.ErrorOf(idem.Step(ctx, "pay", func(ctx context.Context) (bool, error) {
				return true, testenv.ErrorOf(b.db.ExecContext(ctx, "INSERT INTO effects (id) VALUES ('payment')"))
			}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupWithMovingClock(t)
			op := stores.Operation(t, "payments", b.Store, idem.AtLeastOnce, row.opts...)
			for range 2 {
				_ = idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
					return errors.Join(row.pay(ctx, b), errInterrupted)
				}, idem.On(op))
			}
			if n := b.effects("payment"); n != 1 {
				t.Errorf("got %d payments, want 1", n)
			}
		})
	}
}
