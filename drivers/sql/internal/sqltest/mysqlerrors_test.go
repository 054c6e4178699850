package sqltest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	mysqldialect "github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/scriptdb"
)

// On MariaDB, a statement that was prepared during CREATE TRIGGER never finds the trigger's tables.
func TestConnectionIsClosedIfItsStatementMissesAnotherTable(t *testing.T) {
	t.Parallel()
	for table, wantOpen := range map[string]int{"records": 1, "audit": 0} {
		db := sqlx.NewDb(scriptdb.Open(t, nil).DB, "")
		conn, err := sqlconn.NewPool(sqlconn.Config{DB: db, Server: mysqldialect.Dialect.Server, Table: "records"}).Borrow(t.Context())
		testenv.Must(t, err)

		missing := &mysql.MySQLError{Number: 1146, Message: "Table 'shop." + table + "' doesn't exist"}
		err = conn.DoAutocommit(t.Context(), func(context.Context) error { return missing })
		conn.Release()
		if open := db.Stats().OpenConnections; !errors.Is(err, missing) || open != wantOpen {
			t.Errorf("without %s: got %v and %d open connections, want %d", table, err, open, wantOpen)
		}
	}
}
