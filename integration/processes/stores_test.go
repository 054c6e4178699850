// Package processes_test tests several processes that share a store. The tests run against each
// kind of store. One process fails or is killed, and another one has to get its outcome, or finish
// its work. This is a separate package because it imports every driver.
package processes_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	"github.com/redis/rueidis"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
)

// childEnv is the variable that makes the test binary perform a task in a new
// process.
const childEnv = "IDEM_TEST_TASK"

// task is what a child process does.
type task struct {
	Name   string `json:"name"`
	Where  place  `json:"where"`
	Key    string `json:"key"`
	Ledger string `json:"ledger"` // a file with a line for each effect
	Dies   bool   `json:"dies"`   // the child is killed, and its leases expire at once
}

// tasks maps task names to their functions.
var tasks = map[string]func(context.Context, task, driver.Driver, *faults.Crasher) error{
	"fail": fail, "replay": replay, "steps": steps, "charge": charge, "reconcile": reconcile,
}

func TestMain(m *testing.M) {
	spec := os.Getenv(childEnv)
	if spec == "" {
		testenv.UseMemory()
		leaks.VerifyTestMain(m)
		return
	}
	if err := child(spec); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func child(spec string) error {
	var do task
	if err := json.Unmarshal([]byte(spec), &do); err != nil {
		return err
	}
	ctx, c := context.Background(), faults.CrasherFromEnv()
	store, shut, err := do.Where.open(ctx)
	if err != nil {
		return err
	}
	defer shut()
	if do.Dies {
		store = faults.WithLapsedLeases(store)
	}
	return tasks[do.Name](ctx, do, faults.WithPoints(store, c), c)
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
	spec, err := json.Marshal(do)
	testenv.Must(t, err)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+string(spec), "GORACE=atexit_sleep_ms=10") // without this, each child sleeps for a second when it exits
	cmd.Stderr = os.Stderr
	return cmd
}

// place says where a store is.
type place struct {
	Driver string `json:"driver"` // the driver of database/sql, or "redis"
	DSN    string `json:"dsn"`
	Table  string `json:"table"` // the table, or the prefix of the Redis keys
}

func (p place) open(ctx context.Context) (driver.Driver, func(), error) {
	if p.Driver == "redis" {
		o, err := rueidis.ParseURL(p.DSN)
		if err != nil {
			return nil, nil, err
		}
		o.ForceSingleClient, o.DisableCache, o.PipelineMultiplex = true, true, -1
		client, err := rueidis.NewClient(o)
		if err != nil {
			return nil, nil, err
		}
		store, err := idemredis.New(client, idemredis.WithPrefix(p.Table))
		return store, client.Close, err
	}
	db, err := sqlx.Open(p.Driver, p.DSN)
	if err != nil {
		return nil, nil, err
	}
	shut := func() { _ = db.Close() }
	store, err := idemsql.Open(ctx, db, idemsql.WithTable(p.Table), idemsql.WithSweep(0))
	return store, shut, err
}

// everyStore runs a test on a store of each kind.
func everyStore(t *testing.T, test func(t *testing.T, where place, d driver.Driver)) {
	t.Helper()
	for name, driverName := range map[testenv.Name]string{
		testenv.SQLite: "sqlite", testenv.Postgres: "postgres", testenv.MySQL: "mysql", testenv.MariaDB: "mysql", testenv.Redis: "redis",
	} {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			where := place{Driver: driverName, DSN: testenv.Backend(t, name), Table: "idem_processes_" + strings.ToLower(rand.Text()[:10])}
			if name == testenv.SQLite {
				where.DSN = idemsql.SQLiteDSN(where.DSN)
			}
			d, shut, err := where.open(t.Context())
			testenv.Must(t, err)
			t.Cleanup(func() {
				testenv.Must(t, where.drop(context.Background()))
				shut()
			})
			test(t, where, d)
		})
	}
}

// drop removes the tables or keys of the store from the server.
func (p place) drop(ctx context.Context) error {
	if p.Driver == "redis" {
		return p.redis(ctx, func(c rueidis.Client, keys []string) error {
			for _, key := range keys {
				if err := c.Do(ctx, c.B().Del().Key(key).Build()).Error(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	db, err := sqlx.Open(p.Driver, p.DSN)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	_, err = db.ExecContext(ctx, "DROP TABLE "+p.Table)
	_, errVersion := db.ExecContext(ctx, "DROP TABLE "+p.Table+"_version")
	return errors.Join(err, errVersion)
}

// redis calls f with a client and all Redis keys of the store.
func (p place) redis(ctx context.Context, f func(c rueidis.Client, keys []string) error) error {
	o, err := rueidis.ParseURL(p.DSN)
	if err != nil {
		return err
	}
	o.ForceSingleClient, o.DisableCache, o.PipelineMultiplex = true, true, -1
	c, err := rueidis.NewClient(o)
	if err != nil {
		return err
	}
	defer c.Close()
	var all []string
	for cursor := uint64(0); ; {
		page, err := c.Do(ctx, c.B().Scan().Cursor(cursor).Match(p.Table+"*").Count(1000).Build()).AsScanEntry()
		if err != nil {
			return err
		}
		all = append(all, page.Elements...)
		if cursor = page.Cursor; cursor == 0 {
			return f(c, all)
		}
	}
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
