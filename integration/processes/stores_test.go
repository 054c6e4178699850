// Package processes_test tests several processes that share a store. The tests run against each
// kind of store. One process fails or is killed, and another one has to get its outcome, or finish
// its work. This is a separate package because it imports every driver.
package processes_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	_ "github.com/idem-go/idem/drivers/mongo/mongourl"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/stores"
	urls "github.com/idem-go/idem/stores"
)

// childProcess is the variable that makes the test binary perform a task in a new
// process.
const childProcess testenv.Child[task] = "IDEM_TEST_TASK"

// task is what a child process does.
type task struct {
	Name   string       `json:"name"`
	Where  stores.Place `json:"where"`
	Key    string       `json:"key"`
	Ledger string       `json:"ledger"` // a file with a line for each effect
	Dies   bool         `json:"dies"`   // the child is killed, and its leases expire at once
}

// tasks maps task names to their functions.
var tasks = map[string]func(context.Context, task, driver.Driver, *faults.Crasher) error{
	"fail": fail, "replay": replay, "steps": steps, "charge": charge, "reconcile": reconcile,
}

func TestMain(m *testing.M) {
	childProcess.Main(child)
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

func child(do task) error {
	ctx, c := context.Background(), faults.CrasherFromEnv()
	store, closeStore, err := connect(ctx, do.Where)
	if err != nil {
		return err
	}
	defer closeStore()
	if do.Dies {
		store = faults.WithLapsedLeases(store)
	}
	return tasks[do.Name](ctx, do, faults.WithPoints(store, c), c)
}

// mongoDriver marks a place on MongoDB, which package stores cannot open.
const mongoDriver = "mongodb"

func connect(ctx context.Context, where stores.Place) (driver.Driver, func(), error) {
	if where.Driver == mongoDriver {
		opened, err := urls.Open(ctx, where.DSN+"#"+where.Table, urls.Options{Existing: true})
		return opened.Driver, func() { _ = opened.Close() }, err
	}
	opened, err := where.Connect(ctx, idemsql.WithSweep(0))
	return opened.Driver, opened.Close, err
}

// run performs the task in a child process, which is killed at its n-th crash point. If n is 0, the
// child is not killed. run returns the points that the child has reached.
func (do task) run(t *testing.T, n int) (points []string) {
	t.Helper()
	do.Dies = n > 0
	points, killed, err := faults.Crash(t.Context(), do.command(t), n)
	if err != nil || killed != (n > 0) {
		t.Fatalf("%s: killed %v at %d after %q, %v", do.Name, killed, n, points, err)
	}
	return points
}

// rehearse performs the task with another key in a child process that is not killed, and returns all the
// crash points that the child reached.
func (do task) rehearse(t *testing.T) (points []string) {
	t.Helper()
	do.Key, do.Ledger = "rehearsal", filepath.Join(t.TempDir(), "rehearsal")
	return do.run(t, 0)
}

// diesAt performs the task in a child process that is killed at the named point. points is the result of
// rehearse.
func (do task) diesAt(t *testing.T, point string, points []string) {
	t.Helper()
	i := slices.Index(points, point)
	if i < 0 {
		t.Fatalf("%s has no point %q", do.Name, point)
	}
	do.run(t, i+1)
}

func (do task) command(t *testing.T) *exec.Cmd {
	t.Helper()
	cmd := childProcess.Command(t, do)
	cmd.Stderr = os.Stderr
	return cmd
}

// everyStore runs a test on a store of each kind.
func everyStore(t *testing.T, test func(t *testing.T, where stores.Place, d driver.Driver)) {
	t.Helper()
	stores.Each(t, stores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		where := stores.NewPlace(t, name)
		test(t, where, where.Open(t, idemsql.WithSweep(0)).Driver)
	})
	stores.Each(t, mongotest.Servers, func(t *testing.T, name testenv.Name) {
		t.Helper()
		url := testenv.Backend(t, name)
		db := mongotest.Connect(t, url)
		where := stores.Place{Driver: mongoDriver, DSN: url, Table: mongotest.Name(t, db)}
		test(t, where, mongotest.Store(t, db, where.Table))
	})
}

// effect writes a line to the ledger, and then reaches a point at which the
// process may be killed.
func effect(ledger, line string, c *faults.Crasher) error {
	f, err := os.OpenFile(ledger, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	err = errors.Join(err, f.Close())
	c.Point("effect " + line)
	return err
}

// counts returns how often each line is in the ledger.
func counts(t testing.TB, ledger string) map[string]int {
	t.Helper()
	n, err := readLedger(ledger)
	if err != nil {
		t.Error(err)
	}
	return n
}

func readLedger(ledger string) (map[string]int, error) {
	data, err := os.ReadFile(ledger)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	n := map[string]int{}
	for line := range strings.Lines(string(data)) {
		n[strings.TrimSpace(line)]++
	}
	return n, err
}
