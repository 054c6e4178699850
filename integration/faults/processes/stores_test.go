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
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	_ "github.com/idem-go/idem/drivers/mongo/mongourl"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	urls "github.com/idem-go/idem/stores"
)

// childProcess is the variable that makes the test binary perform a task in a new process.
const childProcess testenv.Child[task] = "IDEM_TEST_TASK"

// A stalled server must cost a live process neither its lease nor its wait. The lease of a process that is
// killed expires at once, whatever its length.
var (
	longLease = idem.WithLeaseTTL(10 * time.Minute)
	longWait  = idem.WithWait(10 * time.Minute)
)

// task is what a child process does.
type task struct {
	Name   string          `json:"name"`
	Where  allstores.Place `json:"where"`
	Key    string          `json:"key"`
	Ledger string          `json:"ledger"` // a file with a line for each effect
	KillAt killPoint       `json:"killAt"` // if it is set, the leases of the child expire at once
}

// tasks maps task names to their functions.
var tasks = map[string]func(context.Context, task, driver.Driver) error{
	"fail": fail, "replay": replay, "steps": steps, "charge": charge, "withdraw": withdraw,
}

func TestMain(m *testing.M) {
	childProcess.Main(child)
	serverProcess.Main(serveUntilCrash)
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

func child(do task) error {
	ctx := context.Background()
	store, closeStore, err := connect(ctx, do.Where)
	if err != nil {
		return err
	}
	defer closeStore()
	if do.KillAt != "" {
		store = completionPointDriver{faults.WithLapsedLeases(store), do.KillAt}
	}
	return tasks[do.Name](ctx, do, store)
}

// mongoDriver marks a place on MongoDB, which package stores cannot open.
const mongoDriver = "mongodb"

func connect(ctx context.Context, where allstores.Place) (driver.Driver, func(), error) {
	if where.Driver == mongoDriver {
		opened, err := urls.Open(ctx, where.DSN+"#"+where.Table, urls.Options{Existing: true})
		return opened.Driver, func() { _ = opened.Close() }, err
	}
	opened, err := where.Connect(ctx, idemsql.WithSweep(0))
	return opened.Driver, opened.Close, err
}

// run performs the task in a child process.
func (do task) run(t *testing.T) {
	t.Helper()
	if err := do.command(t).Run(); err != nil {
		t.Fatalf("%s: %v", do.Name, err)
	}
}

// diesAt performs the task in a child process that is killed at the named point.
func (do task) diesAt(t *testing.T, point string) {
	t.Helper()
	do.KillAt = killPoint(point)
	if _, killed, err := faults.Crash(t.Context(), do.command(t), 1); err != nil || !killed {
		t.Fatalf("%s: got killed = %v, %v; want a process that is killed at %q", do.Name, killed, err, point)
	}
}

// killPoint names the place at which a child process is killed. The empty name kills no process.
// Points are named and not counted, because a slow store adds retries and renewals to a call.
type killPoint string

// reach kills the process if name is the kill point.
func (k killPoint) reach(name string) {
	if name == string(k) {
		faults.CrasherFromEnv().Point(name)
	}
}

// completionPointDriver reaches the point "after Complete" when the store has an outcome.
type completionPointDriver struct {
	driver.Driver

	killAt killPoint
}

func (d completionPointDriver) Unwrap() driver.Driver { return d.Driver }

func (d completionPointDriver) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	res, err := d.Driver.Complete(ctx, p)
	if err == nil {
		d.killAt.reach("after Complete")
	}
	return res, err
}

func (do task) command(t *testing.T) *exec.Cmd {
	t.Helper()
	cmd := childProcess.Command(t, do)
	cmd.Stderr = os.Stderr
	return cmd
}

// everyStore runs a test on a store of each kind.
func everyStore(t *testing.T, test func(t *testing.T, where allstores.Place, d driver.Driver)) {
	t.Helper()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		where := allstores.NewPlace(t, name)
		test(t, where, where.Open(t, idemsql.WithSweep(0)).Driver)
	})
	allstores.Each(t, mongotest.Servers, func(t *testing.T, name testenv.Name) {
		t.Helper()
		url := testenv.Backend(t, name)
		db := mongotest.Connect(t, url)
		where := allstores.Place{Driver: mongoDriver, DSN: url, Table: mongotest.Name(t, db)}
		test(t, where, mongotest.Store(t, db, where.Table))
	})
}

// effect writes a line to the ledger, and then reaches a point at which the process may be killed.
func effect(ledger, line string, killAt killPoint) error {
	f, err := os.OpenFile(ledger, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	err = errors.Join(err, f.Close())
	killAt.reach("effect " + line)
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
