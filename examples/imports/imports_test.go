package imports_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/examples/imports"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

const (
	finishedChunks = 2 // before the import is killed
	rowsInFile     = (finishedChunks+1)*imports.ChunkSize + 7
)

// killedImport's task is the database's URL.
const killedImport testenv.Child[string] = "IDEM_TEST_KILLED_IMPORT"

func TestMain(m *testing.M) {
	killedImport.Main(func(url string) error {
		db, err := sql.Open("postgres", url)
		if err != nil {
			return err
		}
		chunks := 0
		return runImport(context.Background(), db, statement(), func(ctx context.Context, tx *sqlx.Tx, chunk []imports.Payment) error {
			err := imports.InsertPayments(ctx, tx, chunk)
			if chunks++; chunks > finishedChunks {
				testenv.Die()
			}
			return err
		})
	})
	os.Exit(m.Run())
}

func statement() (rows []imports.Payment) {
	for i := range rowsInFile {
		rows = append(rows, imports.Payment{ID: fmt.Sprintf(`"tx,%d\`, i), Account: fmt.Sprint("account-", i%10), Cents: int64(i + 1)})
	}
	return rows
}

func runImport[Row imports.Row](ctx context.Context, db *sql.DB, rows []Row, insert func(context.Context, *sqlx.Tx, []Row) error) error {
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return err
	}
	// It waits because the server may not have noticed yet that an earlier import was killed.
	op, err := idem.New("imports", store, idem.ExactlyOnce, idem.WithWait(time.Minute))
	if err != nil {
		return err
	}
	return errors.Join(imports.InChunks(ctx, op, "statement-2027-01", rows, insert), op.Drain(ctx))
}

func afterKilledImport(t *testing.T) *sql.DB {
	t.Helper()
	db := crowd.Postgres(t, imports.Schema)
	var schema string
	testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT current_schema()").Scan(&schema))

	<-killedImport.Start(t, testenv.Backend(t, testenv.Postgres)+"&search_path="+schema)
	wantExactly(t, db, statement()[:finishedChunks*imports.ChunkSize])
	return db
}

func wantExactly(t *testing.T, db *sql.DB, rows []imports.Payment) {
	t.Helper()
	total := 0
	for _, p := range rows {
		total += int(p.Cents)
	}
	crowd.WantNumber(t, db, "SELECT count(*) FROM payments", len(rows))
	crowd.WantNumber(t, db, "SELECT sum(cents) FROM payments", total)
	crowd.WantNumber(t, db, "SELECT sum(cents) FROM balances", total)
}

func TestKilledImportEndsWithEachRowOnceAfterARerun(t *testing.T) {
	t.Parallel()
	added := slices.Insert(statement(), 1, imports.Payment{ID: "late", Account: "account-1", Cents: 5})
	reversed := statement()
	slices.Reverse(reversed)

	for name, c := range map[string]struct{ file, want []imports.Payment }{
		"unchanged":     {statement(), statement()},
		"a row added":   {added, added},
		"a row removed": {slices.Delete(statement(), 1, 2), statement()}, // it was already imported
		"reversed":      {reversed, reversed},
	} {
		for _, isLate := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/after the retention=%v", name, isLate), func(t *testing.T) {
				t.Parallel()
				db := afterKilledImport(t)
				if isLate {
					testenv.Must(t, testenv.ErrorOf(db.ExecContext(t.Context(), "DELETE FROM "+idemsql.DefaultTable)))
				}
				testenv.Must(t, runImport(t.Context(), db, c.file, imports.InsertPayments))
				wantExactly(t, db, c.want)
			})
		}
	}
}

func TestRerunSkipsTheChunksThatFinished(t *testing.T) {
	t.Parallel()
	sent := 0
	testenv.Must(t, runImport(t.Context(), afterKilledImport(t), statement(), func(ctx context.Context, tx *sqlx.Tx, chunk []imports.Payment) error {
		sent += len(chunk)
		return imports.InsertPayments(ctx, tx, chunk)
	}))
	if want := rowsInFile - finishedChunks*imports.ChunkSize; sent != want {
		t.Errorf("the rerun sent %d rows, want %d", sent, want)
	}
}

func TestChangedRowIsRefusedUntilItBecomesACorrection(t *testing.T) {
	t.Parallel()
	db, edited := afterKilledImport(t), statement()
	edited[1].Cents += 100
	testenv.WantMessage(t, runImport(t.Context(), db, edited, imports.InsertPayments), "tx,1", "new ID")
	wantExactly(t, db, statement()[:finishedChunks*imports.ChunkSize])

	corrected := slices.Insert(statement(), 2, imports.Payment{ID: "correction", Account: edited[1].Account, Cents: 100})
	testenv.Must(t, runImport(t.Context(), db, corrected, imports.InsertPayments))
	wantExactly(t, db, corrected)
}

type (
	hidden       struct{ id string }
	partlyHidden struct{ Account, id string }
)

func (r hidden) RowID() string       { return r.id }
func (r partlyHidden) RowID() string { return r.id }

func TestRowsThatTheHashCannotTellApartAreRefused(t *testing.T) {
	t.Parallel()
	db := crowd.Postgres(t, imports.Schema)
	for _, row := range []imports.Row{hidden{"tx-1"}, partlyHidden{"account-1", "tx-1"}} {
		err := runImport(t.Context(), db, []imports.Row{row}, func(context.Context, *sqlx.Tx, []imports.Row) error { return nil })
		if !errors.Is(err, idem.ErrConfig) {
			t.Errorf("%+v: got %v, want ErrConfig", row, err)
		}
	}
}

// JSON replaces each invalid byte with the same character, so the two files have the same hash.
func TestRowThatTheHashCannotTellApartIsRefusedAnywhereInAChunk(t *testing.T) {
	t.Parallel()
	db := crowd.Postgres(t, imports.Schema)
	for _, latin1 := range []string{"M\xfcller", "M\xf6ller"} {
		file := []imports.Payment{{ID: "tx-1"}, {ID: "tx-2", Account: latin1}}
		err := runImport(t.Context(), db, file, func(context.Context, *sqlx.Tx, []imports.Payment) error { return nil })
		if !errors.Is(err, idem.ErrConfig) {
			t.Errorf("%q: got %v, want ErrConfig", latin1, err)
		}
	}
}
