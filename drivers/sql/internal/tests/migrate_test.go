package tests_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func openFile(t testing.TB, path string) *sqlx.DB {
	t.Helper()
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(path))
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func verify(s *idemsql.Store, gs ...driver.Guarantee) ([]string, error) {
	res, err := s.Verify(context.Background(), driver.VerifyParams{Guarantees: driver.GuaranteeSet(gs...)})
	return res.Warnings, err
}

func names(t testing.TB, db *sqlx.DB) (list []string) {
	t.Helper()
	testenv.Must(t, db.Select(&list, "SELECT name FROM sqlite_master WHERE name NOT LIKE 'sqlite_%' ORDER BY name"))
	return list
}

func TestMigrateTwiceChangesNothing(t *testing.T) {
	t.Parallel()
	s := setup(t)
	before := names(t, s.db)
	s.mustClaim(claimOf("kept"), driver.DecisionClaimed)
	testenv.Must(t, s.Migrate(t.Context()))
	if after := names(t, s.db); !slices.Equal(before, after) {
		t.Errorf("the schema was %v, and is %v", before, after)
	}
	s.mustClaim(claimOf("kept"), driver.DecisionInFlight)
}

func TestOpenSucceedsBesideALongWriteOnSQLite(t *testing.T) {
	t.Parallel()
	s := setup(t)
	writer := s.db.MustBegin()
	writer.MustExec("CREATE TABLE imported (n)")

	db := sqlx.MustOpen("sqlite", "file:"+s.path+"?_pragma=busy_timeout(100)")
	_, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, errors.Join(err, db.Close(), writer.Rollback()))
}

func migrateProcess(path string) error {
	if strings.Contains(path, "\n") {
		return migrateServer(path)
	}
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(path))
	defer db.Close()
	s, err := idemsql.New(context.Background(), db)
	if err == nil {
		err = s.Migrate(context.Background())
	}
	if err == nil {
		_, err = verify(s, driver.AtMostOnce)
	}
	return err
}

func TestSeveralProcessesMayMigrateAtTheSameTime(t *testing.T) {
	t.Parallel()
	for range 3 {
		path := filepath.Join(t.TempDir(), "records.db")
		var all []*exec.Cmd
		for range 4 {
			cmd := migratingChild.Command(t, path)
			cmd.Stderr = os.Stderr
			testenv.Must(t, cmd.Start())
			all = append(all, cmd)
		}
		for _, cmd := range all {
			if err := cmd.Wait(); err != nil {
				t.Errorf("a process could not migrate: %v", err)
			}
		}
		var versions int
		testenv.Must(t, openFile(t, path).Get(&versions, "SELECT count(*) FROM idem_records_version"))
		if versions != 1 {
			t.Errorf("%d migrations ran, want 1", versions)
		}
	}
}

func TestVerifySaysHowToGetAMissingSchema(t *testing.T) {
	t.Parallel()
	s, err := idemsql.New(t.Context(), openFile(t, filepath.Join(t.TempDir(), "empty.db")))
	testenv.Must(t, err)
	if _, err := verify(s); err == nil || !strings.Contains(err.Error(), "call Migrate") {
		t.Errorf("Verify of an empty database returned %v", err)
	}
	if _, err := s.Claim(t.Context(), claimOf("x")); err == nil {
		t.Error("a claim without a table succeeded")
	}
}

func TestVerifyFindsAMissingColumn(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.db.MustExec("ALTER TABLE idem_records DROP COLUMN took_over")
	s, err := idemsql.New(t.Context(), b.db)
	testenv.Must(t, err)
	if _, err := verify(s); err == nil || !strings.Contains(err.Error(), "took_over") {
		t.Errorf("Verify returned %v", err)
	}
}

func TestSchemaOfALaterVersionIsRefused(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.db.MustExec("INSERT INTO idem_records_version (version) VALUES (99)")
	if _, err := verify(s.Store); err == nil || !strings.Contains(err.Error(), "upgrade idem") || strings.Contains(err.Error(), "idem driver:") {
		t.Errorf("Verify returned %v", err)
	}
	if err := s.Migrate(t.Context()); err == nil || !strings.Contains(err.Error(), "version 99") {
		t.Errorf("Migrate returned %v", err)
	}
}

func TestMigrateFinishesAnIncompleteSchema(t *testing.T) {
	t.Parallel()
	db := openFile(t, filepath.Join(t.TempDir(), "old.db"))
	db.MustExec("CREATE TABLE idem_records_version (version INTEGER NOT NULL PRIMARY KEY)")
	s, err := idemsql.New(t.Context(), db)
	testenv.Must(t, err)
	if _, err := verify(s); err == nil || !strings.Contains(err.Error(), "call Migrate") {
		t.Errorf("Verify returned %v", err)
	}
	testenv.Must(t, s.Migrate(t.Context()))
	_, err = verify(s)
	testenv.Must(t, err)
}

func TestStepsCreateTheSchemaAndRemoveIt(t *testing.T) {
	t.Parallel()
	steps, err := idemsql.Steps(idemsql.SQLite, idemsql.WithTable("other"))
	testenv.Must(t, err)
	db := openFile(t, filepath.Join(t.TempDir(), "manual.db"))
	for _, step := range steps {
		for _, s := range step.Up {
			db.MustExec(s)
		}
	}
	s, err := idemsql.New(t.Context(), db, idemsql.WithTable("other"))
	testenv.Must(t, err)
	_, err = verify(s)
	testenv.Must(t, err)
	testenv.Must(t, s.Migrate(t.Context()))
	for _, step := range slices.Backward(steps) {
		for _, s := range step.Down {
			db.MustExec(s)
		}
	}
	if left := names(t, db); len(left) > 0 {
		t.Errorf("after the last step down, these tables are left: %v", left)
	}
	if _, err := idemsql.Steps(0); err == nil {
		t.Error("Steps(0) returned no error")
	}
}
func TestNamesOfAllTablesAndIndexesBeginWithTheNameOfTheTable(t *testing.T) {
	t.Parallel()
	a := setup(t, idemsql.WithTable("alpha"))
	b := setupPool(t, a.path, a.db, idemsql.WithTable("beta"))
	want := []string{"alpha", "alpha_due", "alpha_purge", "alpha_version", "beta", "beta_due", "beta_purge", "beta_version", "effects"}
	if got := names(t, a.db); !slices.Equal(got, want) {
		t.Errorf("the names are %v, want %v", got, want)
	}
	a.mustClaim(claimOf("x"), driver.DecisionClaimed)
	b.mustClaim(claimOf("x"), driver.DecisionClaimed)
}

func TestStoreOpensAfterAllTablesWereEmptied(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, b *testStore, table string) {
		t.Helper()
		b.db.MustExec("DELETE FROM " + table + "_version")
		_, err := verify(b.Store)
		testenv.Must(t, err)

		testenv.Must(t, b.Migrate(t.Context()))
		b.mustClaim(claimOf("order"), driver.DecisionClaimed)
		var version int
		testenv.Must(t, b.db.Get(&version, "SELECT version FROM "+table+"_version"))
		if version != 1 {
			t.Errorf("after Migrate, the version is %d, want 1", version)
		}
	}
	check(t, setup(t), idemsql.DefaultTable)
	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		check(t, b, b.table)
	})
}

func TestTableThatOnlyHasTheNameIsRefused(t *testing.T) {
	t.Parallel()
	onEachClient(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.db.MustExec("DELETE FROM " + b.table + "_version")
		b.db.MustExec("DROP TABLE " + b.table)
		b.db.MustExec("CREATE TABLE " + b.table + " (scope int, id int, owner int, outcome int)")

		if _, err := verify(b.Store); !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), "WithTable") {
			t.Errorf("Verify returned %v, want ErrUnfit, and the advice to choose another name", err)
		}
		if _, err := idemsql.Open(t.Context(), b.db, s.options(b.table)...); err == nil {
			t.Error("Open has accepted the table")
		}
	})
}

func TestOpenReportsADSNWithoutADatabase(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			config, err := mysql.ParseDSN(testenv.Backend(t, s.backend))
			testenv.Must(t, err)
			config.DBName = ""
			db := s.pool(t, config.FormatDSN())
			defer db.Close()
			testenv.WantMessage(t, testenv.ErrorOf(idemsql.Open(t.Context(), db)), "No database selected")
		})
	}
}
