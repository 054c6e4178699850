package imports_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/examples/imports"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

// ledger is a database with the example's tables.
type ledger struct {
	db     *sql.DB
	insert func(context.Context, *sqlx.Tx, []imports.Payment) error
}

func (l ledger) load(ctx context.Context, rows ...imports.Payment) error {
	return runImport(ctx, l.db, rows, l.insert)
}

func mysqlLedger(t *testing.T, server testenv.Name, schema []string) ledger {
	t.Helper()
	config, err := mysql.ParseDSN(testenv.Backend(t, server))
	testenv.Must(t, err)
	admin := sqlx.MustOpen("mysql", config.FormatDSN())
	config.DBName = testenv.UniqueName()
	admin.MustExec("CREATE DATABASE " + config.DBName)
	db := sqlx.MustOpen("mysql", config.FormatDSN())
	t.Cleanup(func() {
		admin.MustExec("DROP DATABASE " + config.DBName)
		testenv.Must(t, errors.Join(db.Close(), admin.Close()))
	})
	for _, statement := range schema {
		db.MustExec(statement)
	}
	return ledger{db.DB, imports.InsertMySQLPayments}
}

func onEachServer(t *testing.T, test func(*testing.T, ledger)) {
	t.Helper()
	for _, server := range []testenv.Name{testenv.Postgres, testenv.MySQL, testenv.MariaDB} {
		t.Run(string(server), func(t *testing.T) {
			t.Parallel()
			if server == testenv.Postgres {
				test(t, ledger{crowd.Postgres(t, imports.Schema), imports.InsertPayments})
			} else {
				test(t, mysqlLedger(t, server, imports.MySQLSchema()))
			}
		})
	}
}

func payments(ids ...string) (rows []imports.Payment) {
	for _, id := range ids {
		rows = append(rows, imports.Payment{ID: id, Account: "ann", Cents: 450})
	}
	return rows
}

func TestFileWithABlankOrRepeatedIDImportsNothing(t *testing.T) {
	t.Parallel()
	l := ledger{crowd.Postgres(t, imports.Schema), imports.InsertPayments}
	for advice, lastRow := range map[string]imports.Payment{
		"isn't UTF-8":                          {ID: "M\xfcller", Account: "ann", Cents: 450},
		"row 15008 has no ID":                  {ID: " ", Account: "ann", Cents: 450},
		`rows 2 and 15008 have the ID "\"tx,1`: statement()[1],
	} {
		testenv.WantMessage(t, l.load(t.Context(), append(statement(), lastRow)...), advice)
		crowd.WantNumber(t, l.db, "SELECT count(*) FROM payments", 0)
	}
}

func TestIDsThatLookAlikeAreDifferentPayments(t *testing.T) {
	t.Parallel()
	onEachServer(t, func(t *testing.T, l ledger) {
		t.Helper()
		rows := payments("b-1", "B-1", "b-1 ", "é", "e", "7", "07")
		testenv.Must(t, l.load(t.Context(), rows[:4]...))
		testenv.Must(t, l.load(t.Context(), rows[1:]...))
		wantExactly(t, l.db, rows)
	})
}

func TestChangedRowIsRefusedOnEachServer(t *testing.T) {
	t.Parallel()
	onEachServer(t, func(t *testing.T, l ledger) {
		t.Helper()
		testenv.Must(t, l.load(t.Context(), payments("b-1")...))
		for _, changed := range []imports.Payment{{ID: "b-1", Account: "ann", Cents: 451}, {ID: "b-1", Account: "Ann", Cents: 450}} {
			testenv.WantMessage(t, l.load(t.Context(), append(payments("b-2"), changed)...), `["b-1"] differ`)
			wantExactly(t, l.db, payments("b-1"))
		}
	})
}

func TestConcurrentImportsOfOverlappingFilesCreditEachRowOnce(t *testing.T) {
	t.Parallel()
	onEachServer(t, func(t *testing.T, l ledger) {
		t.Helper()
		rows := statement()[:imports.ChunkSize+500]
		testenv.Must(t, l.load(t.Context(), rows[0])) // creates idem's table
		var importers sync.WaitGroup
		for first := range 3 {
			importers.Go(func() {
				if err := l.load(t.Context(), rows[first:]...); err != nil {
					t.Error(err)
				}
			})
		}
		importers.Wait()
		wantExactly(t, l.db, rows)
	})
}

func TestMySQLTableThatMergesIDsIsRefused(t *testing.T) {
	t.Parallel()
	schema := imports.MySQLSchema()
	schema[0] = strings.Replace(schema[0], "id varbinary", "id varchar", 1)
	l := mysqlLedger(t, testenv.MySQL, schema)
	testenv.WantMessage(t, l.load(t.Context(), payments("b-1", "B-1")...), `"B-1"`, "varbinary")
	crowd.WantNumber(t, l.db, "SELECT count(*) FROM payments", 0)
}
