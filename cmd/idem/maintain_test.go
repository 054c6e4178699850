package main

import (
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestDoctorSaysWhetherTheStoreIsFitForEachGuarantee(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, _ idem.Alias) {
		t.Helper()
		open(t, address)
		got := command(t, "doctor", "--store", address, "--guarantee", "at-least-once", "--json")
		if h := parse[healthJSON](t, got); !h.Fit || len(h.Guarantees) != 1 || !h.Guarantees[0].Fit || h.RoundTripMS <= 0 || h.Store == "" {
			t.Errorf("got %+v, want a store that is fit for one guarantee", h)
		}
	})
}

func TestEveryStoreCanBeMigratedAndPurged(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, _ idem.Alias) {
		t.Helper()
		for _, name := range []string{"migrate", "purge", "list"} {
			if got := command(t, name, "--store", address); got.status != 0 {
				t.Errorf("%s: got %+v, want the status 0", name, got)
			}
		}
	})
}

func TestDoctorReportsMissingTablesAndMigrateCreatesThem(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	db, err := sqlx.Open("sqlite", strings.TrimPrefix(address, "sqlite:"))
	testenv.Must(t, err)
	_, err = db.ExecContext(t.Context(), "CREATE TABLE orders (id INTEGER)")
	testenv.Must(t, err)
	testenv.Must(t, db.Close())
	if got := command(t, "doctor", "--store", address); got.status != 1 || !strings.Contains(got.stdout, "table idem_records not found") {
		t.Errorf("got %+v, want the status 1 and a text with \"table idem_records not found\"", got)
	}
	for range 2 {
		if got := command(t, "migrate", "--store", address); got.status != 0 || !strings.Contains(got.stdout, "up to date") {
			t.Errorf("got %+v, want the status 0 and a text with \"up to date\"", got)
		}
	}
	if got := command(t, "doctor", "--store", address); got.status != 0 || !strings.Contains(got.stdout, "in sync") {
		t.Errorf("got %+v, want the status 0 and a text with \"in sync\"", got)
	}
}

func TestPrintedSQLCreatesTheTables(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"sqlite", "postgres", "mysql"} {
		got := command(t, "migrate", "--print", "--store", scheme+"://127.0.0.1:1/nowhere") // the command does not connect to it
		if got.status != 0 || !strings.Contains(got.stdout, " idem_records (") {
			t.Errorf("%s: got %+v, want the SQL for the table idem_records", scheme, got)
		}
		if scheme != "sqlite" {
			continue
		}
		address := newFile(t)
		db, err := sqlx.Open("sqlite", strings.TrimPrefix(address, "sqlite:"))
		testenv.Must(t, err)
		_, err = db.ExecContext(t.Context(), got.stdout)
		testenv.Must(t, err)
		testenv.Must(t, db.Close())
		if got := command(t, "list", "--store", address); got.status != 0 {
			t.Errorf("got %+v, want the status 0", got)
		}
	}
}

func TestPurgeDeletesOnlyExpiredRecords(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	for _, key := range []string{"old", "older", "new"} {
		_, _, _ = pay(t, op, key, nil)
	}
	db, err := sqlx.Open("sqlite", strings.TrimPrefix(address, "sqlite:"))
	testenv.Must(t, err)
	week := (7 * 24 * time.Hour).Microseconds()
	_, err = db.ExecContext(t.Context(),
		"UPDATE idem_records SET claimed_at = claimed_at - ?1, ended_at = ended_at - ?1, purge_at = purge_at - ?1 WHERE id <> ?2", week, []byte("new"))
	testenv.Must(t, err)
	testenv.Must(t, db.Close())
	if got := command(t, "purge", "--store", address); got.status != 0 || got.stdout != "Deleted 2 expired records.\n" {
		t.Errorf("got %+v, want two deleted records", got)
	}
	if _, runs, err := pay(t, op, "new", nil); runs != 0 || err != nil {
		t.Errorf("got %d runs, %v, want no runs and no error", runs, err)
	}
}
