package idemtest

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/sqlsim"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/failing"
)

// pointNames returns the points of statements that a process sends outside a transaction, if the
// run without faults sent known.
func pointNames(t *testing.T, known, statements []sqlsim.Statement) (names []string) {
	t.Helper()
	c := new(config)
	send := func(statements []sqlsim.Statement) *Process {
		p := c.newWorld(openMemory(t), faultSchedule{}).newProcess()
		names = nil
		for _, s := range statements {
			names = append(names, p.nameStatementPoint(describeStatement(t.Context(), s), false))
		}
		return p
	}
	c.knownStatements = orderStatements(send(known).sql.sent)
	send(statements)
	return names
}

func TestStatementKeepsItsPointInAnyOrder(t *testing.T) {
	t.Parallel()
	const balanceOf = "SELECT balance FROM accounts WHERE id = $1"
	ann := sqlsim.Statement{Text: balanceOf, Args: []any{"ann"}}
	bob := sqlsim.Statement{Text: balanceOf, Args: []any{"bob"}}
	frozen := sqlsim.Statement{Text: "SELECT frozen FROM accounts"}

	for _, known := range [][]sqlsim.Statement{{ann, bob, frozen}, {frozen, bob, ann}, {bob, frozen, ann}} {
		got := pointNames(t, known, []sqlsim.Statement{bob, frozen, ann})
		if want := []string{"SELECT accounts 2", "SELECT accounts 3", "SELECT accounts"}; !slices.Equal(got, want) {
			t.Errorf("after %v: got %q, want %q", known, got, want)
		}
	}
}

func TestEveryPointIsReachedWhenValuesDifferBetweenRuns(t *testing.T) {
	t.Parallel()
	run := func(id string) []sqlsim.Statement {
		return []sqlsim.Statement{{Text: "SELECT b FROM accounts WHERE id = $1", Args: []any{id}}, {Text: "SELECT a FROM accounts WHERE id = " + id}}
	}
	got := pointNames(t, run("1"), slices.Concat(run("2"), run("3")))
	if want := []string{"SELECT accounts 2", "SELECT accounts", "SELECT accounts 3", "SELECT accounts 4"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

//nolint:tparallel // Explore runs its subtests one at a time
func TestCrashDuringACommitRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	var committed bool
	emptyDatabase := WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		committed = false
		return openMemory(tb)
	})

	Explore(t, func(p *Process) Call {
		simulator := sqlsim.Of(p)
		simulator.Watch(sqlsim.Pool{Close: func() {}})
		writer, reader := simulator.Connect(), simulator.Connect()

		return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
			for _, text := range []string{"BEGIN", "INSERT INTO payments VALUES (500) ON CONFLICT DO NOTHING"} {
				writer.Before(ctx, sqlsim.Statement{Text: text})
				writer.After(ctx, sqlsim.Statement{Text: text}, sqlsim.Result{Unchanged: committed})
			}
			commit, read := sqlsim.Statement{Text: "COMMIT"}, sqlsim.Statement{Text: "SELECT 1"}
			if fault := writer.Before(ctx, commit); fault.Err != nil {
				return "", fault.Err
			}
			committed = true
			reader.Before(ctx, read) // as another goroutine might, while the commit's reply is on its way
			reader.After(ctx, read, sqlsim.Result{})
			writer.After(ctx, commit, sqlsim.Result{})
			return "paid", nil
		})
	}, emptyDatabase, Without(Outage, LostReply))
}

func TestCallThatHangsInItsTransactionIsNotBlamedOnAMutex(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		got := plainReport(t, func(p *Process) Call {
			conn := sqlsim.Of(p).Connect()
			return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
				conn.After(ctx, sqlsim.Statement{Text: "BEGIN"}, sqlsim.Result{})
				<-ctx.Done()
				return "", ctx.Err()
			})
		})
		if !strings.Contains(got, "a statement on the original pool") || strings.Contains(got, "mutex") {
			t.Errorf("got %q, want only the remedy for an open transaction", got)
		}
	})
}

// exploreWithSharedMutex tests a handler whose mutex outlives a crash. A call counts as hung as
// soon as it has to wait for it.
func exploreWithSharedMutex(t *testing.T, watchesSQL bool) {
	t.Helper()
	var shared sync.Mutex
	minutePassed := make(chan time.Time)
	withoutWaiting := func(c *config) error {
		c.after = func(time.Duration) <-chan time.Time { return minutePassed }
		return nil
	}

	Explore(t, func(p *Process) Call {
		if watchesSQL {
			sqlsim.Of(p).Watch(sqlsim.Pool{Close: func() {}})
		}
		charge := p.Effect("charge", Keyed())
		return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
			if !shared.TryLock() {
				minutePassed <- time.Time{}
				shared.Lock()
			}
			defer shared.Unlock()
			return charge.Do(ctx, "charge-1")
		})
	}, withoutWaiting, Without(Cancel, Duplicate, Pause))
}

func TestFirstHangEndsOnlyATestThatWatchesSQL(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		watchesSQL bool
		wantHangs  int
	}{"with SQL": {true, 1}, "without SQL": {false, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report := failing.Run(t, "", func(t *testing.T) {
				t.Helper()
				exploreWithSharedMutex(t, c.watchesSQL)
			})
			if got := strings.Count(report, "did not return within a minute"); got != c.wantHangs {
				t.Errorf("got %d hangs, want %d:\n%s", got, c.wantHangs, report)
			}
		})
	}
}

func TestIgnoreWritesMatchesWholeWordsInAnyCase(t *testing.T) {
	t.Parallel()
	c := new(config)
	testenv.Must(t, IgnoreWrites("audit", "UPDATE users SET last_seen")(c))
	for text, want := range map[string]bool{
		"INSERT INTO AUDIT VALUES (1)":           true,
		"INSERT INTO `shop`.`audit` VALUES (1)":  true,
		"update \"users\"\n\tset last_seen=$1":   true,
		"INSERT INTO audit_payments VALUES (1)":  false,
		"UPDATE users SET last_seen_balance = 1": false,
		"UPDATE users SET balance = 1":           false,
	} {
		if got := c.isIgnoredWrite(text); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

func TestIgnoreWritesRefusesAPhraseWithoutWords(t *testing.T) {
	t.Parallel()
	for _, phrase := range []string{"", " \n", `""`, "\xff"} {
		if err := IgnoreWrites("audit", phrase)(new(config)); err == nil {
			t.Errorf("%q: got no error, want one", phrase)
		}
	}
}
