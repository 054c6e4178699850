package tests_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The calls of a batch alternate between these guarantees.
var leased = [2]idem.Guarantee{idem.AtMostOnce, idem.AtLeastOnce}

func TestGuaranteesHoldWhenTheConnectionOfABatchBreaks(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each fault at each point")
	for _, name := range []string{"postgres", "postgres/pgx", "mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			force := testenv.ForceBatches(t)
			for _, g := range leased[:testenv.Size(1, len(leased))] {
				c := &brokenConnFixture{server: s, guarantee: g, shared: s.open(t)}
				b, proxy := s.through(force(t), c.shared)
				ways := []faults.Fault{faults.CutBefore, faults.CutWithin, faults.CutAfter}
				for _, f := range ways[:testenv.Size(1, len(ways))] {
					c.everywhereInBatches(t, b, proxy, faults.ToServer, f)
					c.everywhereInBatches(t, b, proxy, faults.ToClient, f)
				}
				if c.cuts < 4 {
					t.Errorf("got %d cut connections, want at least 4", c.cuts)
				}
			}
		})
	}
}

// everywhereInBatches is like everywhere, with several calls at once.
func (c *brokenConnFixture) everywhereInBatches(t *testing.T, b *testStore, proxy *faults.Proxy, d faults.Direction, f faults.Fault) {
	t.Helper()
	op := c.operation(t, b, cutCallLease)
	direct := c.operation(t, c.shared, nextCallLease)
	for n := 1; ; n++ {
		proxy.Handle(nil)
		_ = b.db.PingContext(t.Context()) // the last round may have cut the connection after its last message
		testenv.Must(t, b.db.PingContext(t.Context()))
		var hit atomic.Bool
		proxy.Handle(func(m faults.Message) faults.Fault {
			if m.Direction != d || m.N != n {
				return faults.Pass
			}
			hit.Store(true)
			return f
		})

		var all sync.WaitGroup
		for i := range 4 {
			all.Go(func() {
				key := fmt.Sprintf("key-%d-%d-%d-%d", d, f, n, i)
				value, err := c.executeAndDrain(t, b, op, key)
				c.check(t, direct, key, value, err)
			})
		}
		all.Wait()

		if !hit.Load() {
			return
		}
		c.cuts++
	}
}

const batchingChild testenv.Child[killSpec] = "IDEMSQL_TEST_BATCH"

// batchProcess makes as many calls as fill a batch, and writes their effects and their returns to
// the ledger. It can be killed after the first statement of each text, each COMMIT, the first
// effect and the first return.
func batchProcess(k killSpec) error {
	connector, err := k.connector()
	if err != nil {
		return err
	}
	probe := &batch.Probe{OnlyFull: true}
	ctx := probe.Into(context.Background())
	r := &recorder{Connector: connector}
	db := sqlx.NewDb(sql.OpenDB(r), cmp.Or(k.Driver, "sqlite"))
	db.SetMaxOpenConns(2)
	store, err := idemsql.New(ctx, db, idemsql.WithSweep(0), idemsql.WithTable(k.Table))
	if err != nil {
		return err
	}

	crasher := faults.CrasherFromEnv()
	var reached sync.Map
	point := func(text string) error {
		if _, again := reached.LoadOrStore(text, true); !again || text == "COMMIT" {
			crasher.Point(strings.Fields(text)[0])
		}
		return nil
	}
	r.after = point
	note := func(event, key string) error {
		return errors.Join(appendLine(k.Path+".ledger", event+" "+key), point(event))
	}

	failures := make([]error, batch.Size)
	var all sync.WaitGroup
	for i := range batch.Size {
		op, err := idem.New("kills", faults.WithLapsedLeases(store), leased[i%2])
		if err != nil {
			return err
		}
		// On a slow machine, the check could refuse a call, and the others would wait forever for a full batch.
		core.Of(op).SkipStoreCheck()
		all.Go(func() {
			key := fmt.Sprint(k.Key, i)
			failures[i] = idem.Do(ctx, key, func(context.Context) error { return note("effect", key) }, idem.On(op))
			if failures[i] == nil {
				failures[i] = note("return", key)
			}
		})
	}
	all.Wait()

	if got := probe.Shared(); got != 2 {
		return fmt.Errorf("got %d batches, want one of claims and one of completions", got)
	}
	return errors.Join(failures...)
}

func TestGuaranteesHoldWhenAProcessIsKilledDuringABatch(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		b := setup(t)
		killBatches(t, b, killSpec{Path: b.path, Table: "idem_records"})
	})
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		testenv.SkipUnlessAll(t, "killing processes that use a server; the test with SQLite always runs")
		b := s.open(t)
		killBatches(t, b, killSpec{Path: filepath.Join(t.TempDir(), "x"), Driver: s.driver, DSN: b.path, Table: b.table})
	})
}

// killBatches kills a batchProcess at each of its points, and calls its keys again.
func killBatches(t *testing.T, b *testStore, k killSpec) {
	t.Helper()
	testenv.Must(t, appendLine(k.Path+".ledger", ""))
	for n := 1; ; n++ {
		k.Key = fmt.Sprintf("key-%d-", n)
		cmd := batchingChild.Command(t, k)
		cmd.Stderr = os.Stderr
		points, killed, err := faults.Crash(t.Context(), cmd, n)
		testenv.Must(t, err)
		ledger, err := os.ReadFile(k.Path + ".ledger")
		testenv.Must(t, err)

		for i := range batch.Size {
			key := fmt.Sprint(k.Key, i)
			effected := strings.Contains(string(ledger), "effect "+key+"\n")
			returned := strings.Contains(string(ledger), "return "+key+"\n")
			atMostOnce := leased[i%2] == idem.AtMostOnce

			ran := false
			err := idem.Do(t.Context(), key, func(context.Context) error {
				ran = true
				return nil
			}, idem.On(stores.Operation(t, "kills", b.Store, leased[i%2])), idem.WithWait(killLease))

			switch {
			case ran && (returned || effected && atMostOnce):
				t.Errorf("%s after %q: got a second run, want none", key, points)
			case err == nil && !ran && !effected:
				t.Errorf("%s after %q: got a replay without an effect, want a run", key, points)
			case atMostOnce && !returned && errors.Is(err, idem.ErrOutcomeUnknown):
			case err != nil:
				t.Errorf("%s after %q: got %v, want success", key, points, err)
			}
		}
		if !killed {
			return
		}
	}
}
