package tests_test

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	// If the environment variable killedChild is set, the test binary runs killProcess.
	killedChild testenv.Child[killSpec] = "IDEMSQL_TEST_KILL"
	killLease                           = 5 * time.Second
)

// killSpec tells a process which call to make. The process is killed during that call.
type killSpec struct {
	Path      string         `json:"path"`   // the path of the database; the ledger is at Path + ".ledger"
	Driver    string         `json:"driver"` // the Go driver of a server; empty: SQLite
	DSN       string         `json:"dsn"`
	Table     string         `json:"table"`
	Key       string         `json:"key"`
	Guarantee idem.Guarantee `json:"guarantee"`
}

// killProcess makes one call. It can be killed after each statement, before and after each call of
// the driver, and before and after the effect.
func killProcess(k killSpec) error {
	connector, err := k.connector()
	if err != nil {
		return err
	}
	c := faults.CrasherFromEnv()
	var isCalling atomic.Bool
	r := &recorder{Connector: connector, after: func(statement string) error {
		if isCalling.Load() {
			word, _, _ := strings.Cut(statement, " ")
			c.Point("sent " + word)
		}
		return nil
	}}
	op, err := k.operation(sqlx.NewDb(sql.OpenDB(r), cmp.Or(k.Driver, "sqlite")), c)
	if err != nil {
		return err
	}
	// Otherwise, the call would verify the store, whose trial writes look like a claim and an outcome.
	if err := op.Verify(context.Background()); err != nil {
		return err
	}
	isCalling.Store(true)
	_, err = idem.Execute(context.Background(), k.Key, k.effect(c), idem.On(op))
	return err
}

func (k killSpec) connector() (sqldriver.Connector, error) {
	switch k.Driver {
	case "postgres":
		return pq.NewConnector(k.DSN)
	case "mysql":
		return mysql.MySQLDriver{}.OpenConnector(k.DSN)
	}
	return sqliteFile(k.Path), nil
}

func (k killSpec) operation(db *sqlx.DB, c *faults.Crasher) (*idem.Operation, error) {
	opts := []idemsql.Option{idemsql.WithSweep(0)}
	if k.Driver != "" {
		opts = append(opts, idemsql.WithTable(k.Table))
	}
	store, err := idemsql.New(context.Background(), db, opts...)
	if err != nil {
		return nil, err
	}
	var with []idem.OperationOption
	if k.Guarantee != idem.ExactlyOnce {
		with = append(with, idem.WithLeaseTTL(killLease))
	}
	return idem.New("kills", faults.WithPoints(store, c), k.Guarantee, with...)
}

// effect returns a function with one effect: a row in its transaction, or a line in a file if it
// has no transaction.
func (k killSpec) effect(c *faults.Crasher) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		c.Point("entered")
		write := func() error { return appendLine(k.Path+".ledger", k.Key) }
		if k.Guarantee == idem.ExactlyOnce {
			write = func() error { return effect(k.Key)(ctx) }
			if k.Driver != "" {
				write = func() error { return (&testStore{table: k.Table}).write(k.Key)(ctx) }
			}
		}
		err := write()
		c.Point("effect")
		return "done " + k.Key, err
	}
}

func appendLine(file, line string) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	return errors.Join(err, f.Close())
}

// victim is a key whose process was killed during the call.
type victim struct {
	killSpec

	points []string // the points that the process reached; it was killed at the last one
}

func (v victim) reached(point string) bool { return slices.Contains(v.points, point) }

// claimed, effected and recorded report how far the call got. If the process was killed after it
// had sent a statement, a server still executes the statement, but SQLite does not.
func (v victim) claimed() bool {
	return v.reached("after Claim") || v.Driver != "" && (v.reached("sent INSERT") || v.reached("sent WITH"))
}
func (v victim) effected() bool { return v.reached("effect") }
func (v victim) recorded() bool {
	return v.reached("after Complete") || v.Driver != "" && v.reached("sent UPDATE")
}

// metSlowStore reports whether the call has renewed or released its lease. It does that only if the
// store is slow, and the methods above then misjudge how far it got.
func (v victim) metSlowStore() bool { return v.reached("before Renew") || v.reached("before Release") }

// wantEffects returns how many effects there must be after a retry.
func (v victim) wantEffects() int {
	switch {
	case v.Guarantee == idem.AtLeastOnce && v.effected() && !v.recorded():
		return 2
	case v.Guarantee == idem.AtMostOnce && v.claimed() && !v.effected():
		return 0
	}
	return 1
}

// TestGuaranteesHoldWhenProcessesAreKilled kills processes at every point of a call, and counts the
// effects after a retry of each key.
func TestGuaranteesHoldWhenProcessesAreKilled(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			s := setup(t)
			killAll(t, s, killSpec{Path: s.path, Guarantee: g}, testenv.Size(12, 60))
		})
	}
}

func TestGuaranteesHoldWhenProcessesAreKilledOnServers(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "killing processes that use a server; the test with SQLite always runs")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
			t.Run(g.String(), func(t *testing.T) {
				t.Parallel()
				b := s.open(t)
				k := killSpec{Path: filepath.Join(t.TempDir(), "x"), Driver: s.driver, DSN: b.path, Table: b.table, Guarantee: g}
				killAll(t, b, k, 24)
			})
		}
	})
}

// killAll kills n processes: the first at point 1 of the call, the second at point 2, and so on.
// When a process survives, because its call has fewer points, the next is killed at point 1 again.
// Then killAll calls their keys again, and counts the effects.
func killAll(t *testing.T, s *testStore, k killSpec, n int) {
	t.Helper()
	op, err := k.operation(s.db, nil)
	testenv.Must(t, err)
	var victims []victim
	died := map[string]int{}
	for i, point := 0, 1; len(victims) < n; i++ {
		began := time.Now()
		v, killed, err := k.run(t, fmt.Sprintf("key-%d", i), point)
		if i > 3*n {
			t.Fatalf("only %d of %d processes were killed in an ordinary call; the last one reached %q", len(victims), i, v.points)
		}
		if v.metSlowStore() {
			t.Logf("%s has met a slow store, so another process is killed at point %d: %q", v.Key, point, v.points)
			continue
		}
		testenv.Must(t, err)
		if !killed {
			point = 1
			continue
		}
		point++
		victims = append(victims, v)
		died[v.points[len(v.points)-1]]++
		if k.Guarantee == idem.AtMostOnce && v.claimed() && !v.recorded() {
			wantUnknownAtOnce(t, op, v, began)
		}
	}
	for _, v := range victims {
		retry(t, op, v)
	}
	for _, v := range victims {
		if got := v.effects(t, s); got != v.wantEffects() {
			t.Errorf("%s was killed at %q and has %d effects, want %d", v.Key, v.points[len(v.points)-1], got, v.wantEffects())
		}
	}
	t.Logf("%d killed, by point: %v", len(victims), died)
}

// run starts a process that makes one call with the key, and kills the process at its nth crash
// point (see killProcess), if the call has that many.
func (k killSpec) run(t *testing.T, key string, n int) (v victim, killed bool, err error) {
	t.Helper()
	k.Key = key
	cmd := killedChild.Command(t, k)
	cmd.Stderr = os.Stderr
	points, killed, err := faults.Crash(t.Context(), cmd, n)
	return victim{k, points}, killed, err
}

// wantUnknownAtOnce calls an AtMostOnce key whose process was just killed. The call must return
// ErrOutcomeUnknown, and Error.Final must be false until the lease has expired.
func wantUnknownAtOnce(t *testing.T, op *idem.Operation, v victim, began time.Time) {
	t.Helper()
	_, err := idem.Execute(t.Context(), v.Key, v.effect(nil), idem.On(op))
	e, ok := errors.AsType[*idem.Error](err)
	if !ok || !errors.Is(err, idem.ErrOutcomeUnknown) || e.Final && time.Since(began) < killLease {
		t.Errorf("%s: the first call after the kill returned %v", v.Key, err)
	}
}

// retry calls the key again, and waits until the lease of the killed process has expired.
func retry(t *testing.T, op *idem.Operation, v victim) {
	t.Helper()
	res, err := idem.ExecuteResult(t.Context(), v.Key, v.effect(nil), idem.On(op), idem.WithWait(time.Minute))
	if v.Guarantee == idem.AtMostOnce && v.claimed() && !v.recorded() {
		if e, ok := errors.AsType[*idem.Error](err); !ok || !errors.Is(err, idem.ErrOutcomeUnknown) || !e.Final {
			t.Errorf("%s was killed at %q, and the retry returned %v", v.Key, v.points[len(v.points)-1], err)
		}
		return
	}
	if err != nil || res.Value != "done "+v.Key {
		t.Errorf("%s was killed at %q, and the retry returned %q, %v", v.Key, v.points[len(v.points)-1], res.Value, err)
	}
}

// effects returns the number of effects of the key.
func (v victim) effects(t *testing.T, s *testStore) int {
	t.Helper()
	if v.Guarantee == idem.ExactlyOnce {
		if v.Driver != "" {
			return s.count(v.Key)
		}
		return s.effects(v.Key)
	}
	ledger, err := os.ReadFile(v.Path + ".ledger")
	testenv.Must(t, err)
	n := 0
	for line := range strings.Lines(string(ledger)) {
		if strings.TrimSpace(line) == v.Key {
			n++
		}
	}
	return n
}
