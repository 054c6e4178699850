package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// commitRejecter rejects every COMMIT as a deadlock.
type commitRejecter struct{ rejected, closed *atomic.Bool }

func (commitRejecter) rewrite(statement string) string { return statement }

func (r commitRejecter) before(request string) error {
	switch request {
	case "COMMIT":
		r.rejected.Store(true)
		return &mysql.MySQLError{Number: 1213, Message: "Deadlock found"}
	case "CLOSE":
		r.closed.Store(r.rejected.Load())
	}
	return nil
}

// MySQL may keep the transaction open, and the next BEGIN on that connection would commit it.
func TestConnectionIsClosedAfterMySQLRejectsItsCommit(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	var rejected, closed atomic.Bool
	store, err := idemsql.New(t.Context(), b.interceptedPool(t, func() interceptor { return commitRejecter{&rejected, &closed} }), b.opts...)
	testenv.Must(t, err)
	if err := transactCall(claimOf("order"))(t.Context(), store); !errors.Is(err, driver.ErrConflict) || !closed.Load() {
		t.Errorf("got %v, and a closed connection: %t; want ErrConflict and true", err, closed.Load())
	}
}

func TestKeyIsBlockedAfterEscapedWritesEvenWithOneConnection(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "records.db")
	db := sqlx.NewDb(sql.OpenDB(wrappingConnector{idemsql.SQLiteDSN(path), withVirtualTable}), "sqlite")
	defer db.Close()
	db.SetMaxOpenConns(1)
	b := setupPool(t, path, db)
	db.MustExec("CREATE TABLE audits (id NOT NULL ON CONFLICT ROLLBACK)")

	for _, returned := range []error{nil, errEffect} {
		id := newID()
		_, err := b.transact(t.Context(), claimOf(id), func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			_, _ = tx.ExecContext(ctx, "INSERT INTO audits VALUES (NULL)")
			return returned
		})
		if !errors.Is(err, driver.ErrCommitted) {
			t.Errorf("if the function returns %v, got %v, want ErrCommitted", returned, err)
		}
		b.mustClaim(claimOf(id), driver.DecisionUncertain)
	}
}

func TestKeyIsBlockedIfItsFunctionCommitsAndFailsEvenWithOneConnection(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.openWithOneConn(t, s.open(t))
	_, err := b.transact(t.Context(), claimOf("order"), func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		return errors.Join(tx.Commit(), errEffect)
	})
	if !errors.Is(err, driver.ErrCommitted) {
		t.Errorf("got %v, want ErrCommitted", err)
	}
	b.mustClaim(claimOf("order"), driver.DecisionUncertain)
}
