package tests_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// If the environment variable contender is set, the test binary runs contendProcess.
const contender testenv.Child[contendSpec] = "IDEMSQL_TEST_CONTEND"

// contenders is the number of processes.
const contenders = 4

// contendSpec tells a process which calls to make.
type contendSpec struct {
	Driver     string         `json:"driver"`
	DSN        string         `json:"dsn"`
	Table      string         `json:"table"`
	Guarantee  idem.Guarantee `json:"guarantee"`
	Goroutines int            `json:"goroutines"`
	Keys       int            `json:"keys"`
}

// contendReport is the result of a process.
type contendReport struct {
	Ran      int      `json:"ran"`      // how many functions ran
	InFlight int      `json:"inFlight"` // how many calls returned ErrInProgress
	Errors   []string `json:"errors"`   // other errors
}

// contendProcess calls the same keys as the other processes. It first waits until stdin is closed,
// so that all processes begin at the same time.
func contendProcess(c contendSpec) error {
	db, err := sqlx.Open(c.Driver, c.DSN)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	store, err := idemsql.New(context.Background(), db, idemsql.WithTable(c.Table), idemsql.WithSweep(16))
	if err != nil {
		return err
	}
	op, err := idem.New("contention", store, c.Guarantee)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintln(os.Stdout, "ready")
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
	return json.NewEncoder(os.Stdout).Encode(c.contend(op, db))
}

// contend calls every key from every goroutine.
func (c contendSpec) contend(op *idem.Operation, db *sqlx.DB) (report contendReport) {
	b := &testStore{table: c.Table, db: db}
	var mu sync.Mutex
	var all sync.WaitGroup
	for g := range c.Goroutines {
		all.Go(func() {
			for i := range c.Keys {
				key := strconv.Itoa((i + g*17) % c.Keys)
				_, err := idem.Execute(context.Background(), key, func(ctx context.Context) (string, error) {
					mu.Lock()
					report.Ran++
					mu.Unlock()
					if c.Guarantee == idem.ExactlyOnce {
						return key, b.write(key)(ctx)
					}
					_, err := db.ExecContext(ctx, db.Rebind("INSERT INTO "+c.Table+"_effects (id) VALUES (?)"), key)
					return key, err
				}, idem.On(op))
				mu.Lock()
				switch {
				case err == nil:
				case errors.Is(err, idem.ErrInProgress):
					report.InFlight++
				case len(report.Errors) < 10:
					report.Errors = append(report.Errors, err.Error())
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
	return report
}

// TestKeysRunOnceAlthoughManyProcessesCallThem calls the same keys from four processes.
// ErrInProgress is the only error that a call may return.
func TestKeysRunOnceAlthoughManyProcessesCallThem(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it starts many processes")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
			for what, c := range map[string]contendSpec{
				"one key":   {Goroutines: 50, Keys: 1},
				"many keys": {Goroutines: 16, Keys: testenv.Size(20, 100)},
			} {
				for _, takeover := range []bool{false, true} {
					t.Run(fmt.Sprintf("%v/%s/takeover %v", g, what, takeover), func(t *testing.T) {
						b := s.open(t)
						c.Driver, c.DSN, c.Table, c.Guarantee = s.driver, b.path, b.table, g
						if takeover {
							b.abandon(c.Keys)
						}
						c.run(t, b)
					})
				}
			}
		}
	})
}

// abandon claims n keys with a short lease, and neither completes nor releases them.
func (b *testStore) abandon(n int) {
	b.t.Helper()
	for i := range n {
		p := claimOf(strconv.Itoa(i))
		p.Key.Scope, p.Lease = "contention", time.Millisecond
		b.mustClaim(p, driver.DecisionClaimed)
	}
}

func (c contendSpec) run(t *testing.T, b *testStore) {
	t.Helper()
	type process struct {
		cmd *exec.Cmd
		in  *os.File
		out *bufio.Reader
	}
	var all []process
	for range contenders {
		cmd := contender.Command(t, c)
		cmd.Stderr = os.Stderr
		r, w, err := os.Pipe()
		testenv.Must(t, err)
		cmd.Stdin = r
		out, err := cmd.StdoutPipe()
		testenv.Must(t, err)
		testenv.Must(t, cmd.Start())
		_ = r.Close()
		all = append(all, process{cmd, w, bufio.NewReader(out)})
	}
	for _, p := range all {
		_, err := p.out.ReadString('\n')
		testenv.Must(t, err)
	}
	began := time.Now()
	for _, p := range all {
		_ = p.in.Close() // the process begins when its input ends
	}
	var sum contendReport
	for _, p := range all {
		var r contendReport
		testenv.Must(t, json.NewDecoder(p.out).Decode(&r))
		testenv.Must(t, p.cmd.Wait())
		sum.Ran += r.Ran
		sum.InFlight += r.InFlight
		sum.Errors = append(sum.Errors, r.Errors...)
	}
	t.Logf("%d calls in %v, of which %d returned ErrInProgress", contenders*c.Goroutines*c.Keys, time.Since(began).Round(time.Millisecond), sum.InFlight)
	var effects, keys int
	testenv.Must(t, b.db.Get(&effects, "SELECT count(*) FROM "+c.Table+"_effects"))
	testenv.Must(t, b.db.Get(&keys, "SELECT count(DISTINCT id) FROM "+c.Table+"_effects"))
	// Under ExactlyOnce, a function may run again after a conflict, because its effect was rolled
	// back.
	if effects != c.Keys || keys != c.Keys || c.Guarantee != idem.ExactlyOnce && sum.Ran != c.Keys {
		t.Errorf("%d functions ran, %d effects for %d keys, want %d", sum.Ran, effects, keys, c.Keys)
	}
	if len(sum.Errors) > 0 {
		t.Errorf("calls returned other errors than ErrInProgress: %q", sum.Errors)
	}
}
