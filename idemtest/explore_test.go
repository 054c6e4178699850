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
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMain(m *testing.M) {
	victim.Main(runVictim)
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

func (m mistake) as(faulty bool) func(*Process) Call {
	return func(p *Process) Call { return m.build(p, faulty) }
}

// reports returns what the failing schedules print, by their names.
func reports(tb testing.TB, build func(*Process) Call, opts ...Option) map[string]string {
	tb.Helper()
	c, err := newConfig(build, opts)
	testenv.Must(tb, err)
	found := map[string]string{}
	plain := c.runSchedule(tb, faultSchedule{})
	for _, s := range c.singleFaultSchedules(plain) {
		w := c.runSchedule(tb, s)
		if d, taken := w.findFallbackPath(plain); taken && w.failureReport() == "" {
			w = c.runSchedule(tb, faultSchedule{first: s.first, fallback: d})
		}
		if report := w.failureReport(); report != "" {
			found[s.String()] = report
		}
	}
	return found
}

func eachMistake(t *testing.T, test func(t *testing.T, name string, m mistake)) {
	t.Helper()
	for name, m := range mistakes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, name, m)
		})
	}
}

func TestMistakeIsFound(t *testing.T) {
	t.Parallel()
	eachMistake(t, func(t *testing.T, _ string, m mistake) {
		t.Helper()
		if got := reports(t, m.as(true)); !strings.Contains(got[m.schedule], m.finding) {
			t.Errorf("got %v, want %q for %q", got, m.finding, m.schedule)
		}
	})
}

func TestCorrectedHandlerPasses(t *testing.T) {
	t.Parallel()
	eachMistake(t, func(t *testing.T, _ string, m mistake) {
		t.Helper()
		Explore(t, m.as(false), WithSecondFault(testenv.Size(2, 100)))
	})
}

func TestEachRunPrintsTheSame(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it explores each mistake twice")
	eachMistake(t, func(t *testing.T, name string, m mistake) {
		t.Helper()
		// In real time, the engine stops waiting for a rollback 25 ms after a cancellation, and that line can then come later.
		var first, second map[string]string
		synctest.Test(t, func(t *testing.T) { first, second = reports(t, m.as(true)), reports(t, m.as(true)) })
		if strings.HasPrefix(name, "parallel") { // the scheduler decides how far the other step gets
			first, second = map[string]string{"": verdict(first[m.schedule])}, map[string]string{"": verdict(second[m.schedule])}
		}
		if !maps.Equal(first, second) {
			t.Errorf("got first\n%v\nand then\n%v", first, second)
		}
	})
}

func verdict(report string) string {
	line, _, _ := strings.Cut(report, "\n")
	return line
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

func TestDeadProcessRunsNoDeferredFunction(t *testing.T) { //nolint:tparallel // schedules run one after the other
	t.Parallel()
	Explore(t, mistakes["undo after any error"].as(true), Without(Timeout, Outage, Cancel, Pause))
}

func TestCallThatTestsNothingIsRefused(t *testing.T) {
	t.Parallel()
	for want, result := range map[string]error{"did not claim a key": nil, "the call failed with": errors.New("no such customer")} {
		c, err := newConfig(func(*Process) Call { return Do(func(context.Context) error { return result }) }, nil)
		testenv.Must(t, err)
		if got := c.runSchedule(t, faultSchedule{}).failureReport(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTimelineSaysWhyATransactionIsRolledBack(t *testing.T) {
	t.Parallel()
	c, err := newConfig(func(p *Process) Call {
		ledger := p.Operation("ledger", idem.ExactlyOnce, idem.Strict())
		return Do(func(ctx context.Context) error {
			return idem.Do(ctx, "order-7", func(context.Context) error { return errors.New("no such customer") }, idem.On(ledger))
		})
	}, nil)
	testenv.Must(t, err)
	const want = "the transaction is rolled back: no such customer"
	if got := c.runSchedule(t, faultSchedule{}).failureReport(); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadmeShowsARealReport(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../README.md")
	testenv.Must(t, err)
	report := reports(t, mistakes["new key in each run"].as(true))["crash after charge"]
	if words := func(s string) string { return strings.Join(strings.Fields(s), " ") }; !strings.Contains(words(string(readme)), words(report)) {
		t.Errorf("the README does not show\n%s", report)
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
	w := (&config{build: mistakes[k.Mistake].as(k.Faulty)}).newWorld(store.Driver, faultSchedule{})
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

func BenchmarkExploreFiveEffects(b *testing.B) {
	build := func(p *Process) Call {
		return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
			for _, name := range []string{"reserve", "charge", "book", "ship", "mail"} {
				if _, err := step(ctx, p.Effect(name, Keyed())); err != nil {
					return "", err
				}
			}
			return "done", nil
		})
	}
	for b.Loop() {
		if got := reports(b, build); len(got) > 0 {
			b.Fatalf("got %v, want no report", got)
		}
	}
}
