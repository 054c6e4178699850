//go:build ignore

// These tests import SQLite, which every user of idemtest would download unless the go command ignored this file. To run
// them, use go test ./idemtest/internal/storetests.

package idemtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func init() { victim.Main(runVictim) }

func openSQLite(tb testing.TB) driver.Driver {
	tb.Helper()
	return stores.Open(tb, testenv.SQLite)
}

func TestReportOfAMisusedTransactionFailsTheTest(t *testing.T) {
	t.Parallel()
	got := plainReport(t, func(p *Process) Call {
		return execute(p, idem.ExactlyOnce, func(context.Context) (string, error) { return "written on the pool", nil })
	}, WithStore(openSQLite))
	if !strings.Contains(got, "misused transaction") {
		t.Errorf("got %q, want idem's report", got)
	}
}

func TestEachStoreGivesTheSameVerdicts(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each fault on each store")
	stores.Each(t, stores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		m := mistakes["step alone"]
		got := reports(t, m.as(true), WithStore(emptying(t, name)))
		if want := reports(t, m.as(true)); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func emptying(t *testing.T, name testenv.Name) func(testing.TB) driver.Driver {
	t.Helper()
	place := stores.NewPlace(t, name)
	store := place.Open(t)
	return func(tb testing.TB) driver.Driver {
		tb.Helper()
		if store.DB == nil {
			return stores.Open(tb, name)
		}
		store.DB.MustExec("DELETE FROM " + place.Table)
		return store.Driver
	}
}

func TestRowOutsideTheTransactionIsFound(t *testing.T) {
	t.Parallel()
	place := stores.NewPlace(t, testenv.Postgres)
	store, debits := place.Open(t), testenv.UniqueName()
	store.DB.MustExec("CREATE TABLE " + debits + " (cents int)")
	defer store.DB.MustExec("DROP TABLE " + debits)

	empty := WithStore(func(testing.TB) driver.Driver {
		store.DB.MustExec("DELETE FROM " + debits + "; DELETE FROM " + place.Table)
		return store.Driver
	})
	oneRow := WithCheck(func(End) error { return stores.WantRows(store.DB, debits, 1) })

	for faulty, want := range map[bool][]string{false: nil, true: {"cancel before commit", "crash before commit"}} {
		got := reports(t, func(p *Process) Call {
			return execute(p, idem.ExactlyOnce, func(ctx context.Context) (string, error) {
				exec := store.DB.ExecContext
				if tx, _ := idemsql.Tx(ctx); !faulty {
					exec = tx.ExecContext
				}
				_, err := exec(ctx, "INSERT INTO "+debits+" VALUES (500)")
				return "booked", err
			})
		}, empty, oneRow)
		if !slices.Equal(slices.Sorted(maps.Keys(got)), want) {
			t.Errorf("faulty: %v: got %v, want %q", faulty, got, want)
		}
		if report := got["crash before commit"]; faulty && !strings.Contains(report, "Write in the call's transaction") {
			t.Errorf("got the report %q, want one with a remedy", report)
		}
	}
}

// killing is the task of a child process that is really killed at a point.
type killing struct {
	Place   stores.Place
	Mistake string
	Faulty  bool
	Point   string
}

// remains is what the world knows when that process is killed.
type remains struct {
	Happened             []effectOccurrence
	Committed, Scheduled bool
	Verdict              string
}

const victim testenv.Child[killing] = "IDEM_TEST_VICTIM"

func runVictim(k killing) error {
	store, err := k.Place.Connect(context.Background())
	if err != nil {
		return err
	}
	c, err := newConfig(mistakes[k.Mistake].as(k.Faulty), nil)
	if err != nil {
		return err
	}
	w := c.newWorld(store.Driver, faultSchedule{})
	w.onCrash = func() {
		w.mu.Lock()
		left := remains{Happened: w.occurrences, Committed: w.anyTxCommitted, Scheduled: w.laterJobScheduled, Verdict: verdict(w.failureReport())}
		_ = json.NewEncoder(os.Stdout).Encode(left) //nolint:musttag // only this test reads it
		testenv.Die()
	}
	w.sendCall(w.newProcess(faultInjection{Crash, k.Point}))
	return errors.New("the process has not reached its point")
}

func TestReallyKilledProcessGetsTheSameVerdict(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it starts many processes")
	eachMistake(t, func(t *testing.T, name string, m mistake) {
		t.Helper()
		for _, faulty := range []bool{true, false}[:testenv.Size(1, 2)] {
			c, err := newConfig(m.as(faulty), []Option{WithStore(openSQLite)})
			testenv.Must(t, err)
			for _, s := range c.singleFaultSchedules(c.runSchedule(t, faultSchedule{})) {
				if s.first.fault != Crash {
					continue
				}
				place := stores.NewPlace(t, testenv.SQLite)
				printed, err := victim.Command(t, killing{place, name, faulty, s.first.point}).Output()
				if err == nil {
					t.Fatalf("%s: the process was not killed", s)
				}

				killed := c.newWorld(place.Open(t).Driver, s)
				var left remains
				testenv.Must(t, json.Unmarshal(printed, &left)) //nolint:musttag // see runVictim
				killed.occurrences, killed.anyTxCommitted, killed.laterJobScheduled = left.Happened, left.Committed, left.Scheduled
				(&Process{world: killed}).expireLeases()
				killed.retryUntilFinal(response{})
				killed.shutDown()
				if got, want := verdict(c.runSchedule(t, s).failureReport()), cmp.Or(left.Verdict, verdict(killed.failureReport())); got != want {
					t.Errorf("%s, faulty: %v: got %q, want %q as after a real kill", s, faulty, got, want)
				}
			}
		}
	})
}
