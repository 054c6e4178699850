package sqlconn

import (
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/internal/testenv"
)

var errStatementLost = &mysql.MySQLError{Number: 1243, Message: "Unknown prepared statement handler (1) given to mysqld_stmt_execute"}

func TestLostStatementRetiresEveryConnectionThatWasUsedBefore(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		second := pool.AddSecondPool(s.openDB(1))
		s.addIdle(pool, 2)
		s.addIdle(second, 1)

		failing := s.borrow(pool)
		wantError(t, failing.DoAutocommit(t.Context(), failWith(errStatementLost)), errStatementLost)
		for name, conn := range map[string]*Conn{"the failed one": failing, "an idle one": s.borrow(pool), "the second pool's": s.borrow(second)} {
			testenv.Must(t, testenv.ErrorOf(conn.Statements(true).Exec(t.Context(), "a statement")))
			if distrusted, prepared := conn.MayHaveLostStatements(), s.prepared.Load(); !distrusted || prepared != 0 {
				t.Errorf("%s: got distrusted=%t and %d prepared statements, want true and none", name, distrusted, prepared)
			}
			conn.Release()
		}
		s.wantAtRest(pool, 0)
	})
}

func TestConnectionThatIsOpenedAfterALossOfStatementsIsKept(t *testing.T) {
	t.Parallel()
	for name, pgx := range map[string]bool{"with a cache entry": false, "without one": true} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			config := s.config(1)
			config.Pgx = pgx
			pool := NewPool(config)
			pool.RecordStatementLoss()

			slot, err := pool.Reserve(t.Context())
			testenv.Must(t, err)
			if slot.MayHaveLostStatements() {
				t.Error("a slot without a connection is distrusted")
			}
			slot.Release()

			s.borrow(pool).Release()
			s.wantAtRest(pool, 1)
		})
	}
}
