package tests_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// members returns the claims of a full batch, with various parameters and awkward bytes.
func members(prefix string) []driver.ClaimParams {
	all := make([]driver.ClaimParams, batch.Size)
	for i := range all {
		p := claimOf(fmt.Sprintf("%s%02d\x00\xff'\"\\{,}", prefix, i))
		p.KeepSteps = i%2 == 0
		if i%3 == 0 {
			p.Input, p.Fingerprint, p.Owner = []byte{byte(i)}, []byte("NULL"), "Zürich"
		}
		if i%5 == 0 {
			p.Guarantee, p.OnLapse, p.Retention = driver.AtMostOnce, driver.Uncertain, driver.RetainForever
		}
		all[i] = p
	}
	return all
}

// onlyFullBatches replaces the store of b by one whose requests wait until they fill a batch.
func (b *testStore) onlyFullBatches() *batch.Probe {
	probe := cmp.Or(batch.ProbeIn(b.t.Context()), new(batch.Probe))
	probe.OnlyFull = true
	store, err := idemsql.New(probe.Into(b.t.Context()), b.db, b.opts...)
	testenv.Must(b.t, err)
	b.Store = store
	return probe
}

func atOnce(claims []driver.ClaimParams, f func(driver.ClaimParams)) {
	var all sync.WaitGroup
	for _, p := range claims {
		all.Go(func() { f(p) })
	}
	all.Wait()
}

func (b *testStore) claimNew(p driver.ClaimParams) {
	if res, err := b.Claim(b.t.Context(), p); err != nil || res.Decision != driver.DecisionClaimed || res.Attempt != 1 {
		b.t.Errorf("%q: got %+v, %v, want the first claim", p.Key.ID, res, err)
	}
}

func (b *testStore) completeWithID(p driver.ClaimParams) {
	if _, err := b.Complete(b.t.Context(), completionOf(p, p.Key.ID)); err != nil {
		b.t.Errorf("%q: got %v, want a completion", p.Key.ID, err)
	}
}

func (b *testStore) replayID(p driver.ClaimParams) {
	if res, err := b.Claim(b.t.Context(), claimOf(p.Key.ID)); err != nil || string(res.Outcome) != p.Key.ID {
		b.t.Errorf("got %q, %v, want %q", res.Outcome, err, p.Key.ID)
	}
}

// timelessRows returns the columns that do not depend on the clock.
func (b *testStore) timelessRows() (all [][]any) {
	rows, err := b.db.Queryx(`SELECT id, format, state, guarantee, on_lapse, token, attempt, took_over, fingerprint, owner, outcome, retention,
		tombstone, fence - claimed_at, generation - fence, lease_end - claimed_at, abs(purge_at) - lease_end, purge_at > claimed_at + 3599000000
		FROM ` + b.table + ` ORDER BY id`)
	testenv.Must(b.t, err)
	defer rows.Close()
	for rows.Next() {
		row, err := rows.SliceScan()
		testenv.Must(b.t, err)
		all = append(all, row)
	}
	testenv.Must(b.t, rows.Err())
	return all
}

func TestBatchesWriteTheSameRowsAsSingleStatements(t *testing.T) {
	t.Parallel()
	compare := func(t *testing.T, batched, single *testStore) {
		t.Helper()
		batched.onlyFullBatches()
		claims := members("k")
		for _, f := range []func(*testStore, driver.ClaimParams){(*testStore).claimNew, (*testStore).completeWithID, (*testStore).replayID} {
			atOnce(claims, func(p driver.ClaimParams) { f(batched, p) })
			for _, p := range claims {
				f(single, p)
			}
			if got, want := batched.timelessRows(), single.timelessRows(); !reflect.DeepEqual(got, want) {
				t.Fatalf("got %v\nwant %v", got, want)
			}
		}
	}
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		batched, single := setup(t), setup(t)
		batched.table, single.table = "idem_records", "idem_records"
		compare(t, batched, single)
	})
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		compare(t, s.open(testenv.ForceBatches(t)(t)), s.open(t))
	})
}

// A batch that always failed would go unnoticed otherwise, because its members then send their own
// statements.
func TestABatchTakesFewRoundTrips(t *testing.T) {
	t.Parallel()
	for name, s := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, proxy := s.through(t, s.open(t))
			b.onlyFullBatches()
			claims := members("k")
			most := 4
			if s.backend == testenv.MySQL {
				most = 8 // two statements, and a setting that is changed and restored
			}
			for i, f := range []func(driver.ClaimParams){b.claimNew, b.completeWithID, b.replayID} {
				before := proxy.RoundTrips()
				atOnce(claims, f)
				if got := proxy.RoundTrips() - before; got > most {
					t.Errorf("phase %d: got %d round trips, want at most %d", i, got, most)
				}
			}
		})
	}
}

func TestABatchGrantsAKeyOnce(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.onlyFullBatches()
		var granted atomic.Int64
		atOnce(members("k"), func(driver.ClaimParams) {
			if res, _ := b.Claim(t.Context(), claimOf("same")); res.Decision == driver.DecisionClaimed {
				granted.Add(1)
			}
		})
		if got := granted.Load(); got != 1 {
			t.Errorf("got %d grants, want 1", got)
		}
	})
}

func TestALockedMemberDoesNotStallItsBatch(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.onlyFullBatches()
		claims := members("k")
		locked := claims[batch.Size-1]
		for i, f := range []func(driver.ClaimParams){b.claimNew, b.completeWithID} {
			tx := b.db.MustBegin()
			tx.MustExec(tx.Rebind([]string{
				`INSERT INTO ` + b.table + ` (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over, claimed_at)
					VALUES ('payments', ?, 1, 1, 1, 1, 'token', 1, 1, 1, FALSE, 1)`,
				`UPDATE ` + b.table + ` SET attempt = 2 WHERE scope = 'payments' AND id = ?`,
			}[i]), []byte(locked.Key.ID))
			watchdog := time.AfterFunc(40*time.Second, func() { _ = tx.Rollback() })

			var last sync.WaitGroup
			last.Go(func() { f(locked) })
			atOnce(claims[:batch.Size-1], f)
			if !watchdog.Stop() {
				t.Errorf("phase %d: the others returned after the lock ended, want before", i)
			}
			_ = tx.Rollback()
			last.Wait()
		}
	})
}

func TestMembersGetTheirAnswersIfTheReplyToABatchIsLost(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it cuts many connections")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b, proxy := s.through(t, s.open(t))
		b.onlyFullBatches()
		for reply := range 2 { // the first is that to the preparation
			claims := members(fmt.Sprint("cut", reply))
			for _, f := range []func(driver.ClaimParams){b.claimNew, b.completeWithID, b.replayID} {
				proxy.Handle(func(m faults.Message) faults.Fault {
					if m.Direction == faults.ToClient && m.N == reply+1 {
						return faults.CutBefore
					}
					return faults.Pass
				})
				atOnce(claims, f)
			}
		}
	})
}

// InnoDB locks the gap between two rows if a transaction looks for a missing key. No read notices
// such a lock.
func TestALockedGapDoesNotStallABatch(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := servers[name].open(t)
			b.claimNew(claimOf("y"))
			b.onlyFullBatches()
			tx := b.db.MustBegin()
			tx.MustExec(`DELETE FROM ` + b.table + ` WHERE scope = 'payments' AND id = 'z'`)
			watchdog := time.AfterFunc(40*time.Second, func() { _ = tx.Rollback() })

			var last sync.WaitGroup
			last.Go(func() { b.claimNew(claimOf("z")) })
			atOnce(members("k")[1:], b.claimNew)
			if !watchdog.Stop() {
				t.Error("the others returned after the lock ended, want before")
			}
			_ = tx.Rollback()
			last.Wait()
		})
	}
}

func TestABatchRestoresTheLockTimeoutOfItsConnection(t *testing.T) {
	t.Parallel()
	s := servers["mysql"]
	s.params = "&innodb_lock_wait_timeout=17"
	b := s.open(testenv.ForceBatches(t)(t))
	b.db.SetMaxOpenConns(1)
	b.onlyFullBatches()
	atOnce(members("k"), b.claimNew)

	var got int
	testenv.Must(t, b.db.Get(&got, "SELECT @@innodb_lock_wait_timeout"))
	if got != 17 {
		t.Errorf("got a timeout of %d s, want 17", got)
	}
}

func TestEachCompletionOfABatchGetsItsOwnAnswer(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.onlyFullBatches()
		claims := members("k")
		repeated, lost, newer := &claims[1], &claims[2], &claims[3]
		newer.Format = 2
		atOnce(claims, b.claimNew)
		newer.Format = 1
		s.openTable(t, b.path, b.table).completeWithID(*repeated)
		lost.Token = stores.NewToken()

		atOnce(claims, func(p driver.ClaimParams) {
			var want error
			switch p.Key {
			case lost.Key:
				want = driver.ErrLost
			case newer.Key:
				want = driver.ErrNewerFormat
			}
			already := p.Key == repeated.Key
			res, err := b.Complete(t.Context(), completionOf(p, p.Key.ID))
			if !errors.Is(err, want) || res.Already != already {
				t.Errorf("%q: got %v, already: %v, want %v, already: %v", p.Key.ID, err, res.Already, want, already)
			}
		})
	})
}

// MySQL reports only how many rows a batch changed, so the store looks for the records that were
// completed at the batch's time. Another process can complete a key in the same microsecond.
func TestBatchDoesNotTakeASimultaneousCompletionForItsOwn(t *testing.T) {
	t.Parallel()
	s := servers["mysql"]
	s.params = "&timestamp=1800000000" // stops the clock of each session
	b := s.open(t)
	single := *b
	claims, _ := b.claimFullBatch()
	stale := &claims[0]
	single.completeWithID(*stale)
	stale.Token = stores.NewToken()

	atOnce(claims, func(p driver.ClaimParams) {
		if p.Key != stale.Key {
			b.completeWithID(p)
		} else if _, err := b.Complete(t.Context(), completionOf(p, "stale")); !errors.Is(err, driver.ErrLost) {
			t.Errorf("got %v for the stale owner, want ErrLost", err)
		}
	})
}

func TestBatchesKeepOutcomesOfEverySizeWhole(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(testenv.ForceBatches(t)(t))
		sizes := []int{1, 4 << 10, 4<<10 + 1, 64 << 10, 64<<10 + 1, 64<<10 + 2}
		var next atomic.Int64
		atOnce(members(strings.Repeat("k", 240))[:3*len(sizes)], func(p driver.ClaimParams) {
			want := strings.Repeat("\xfe", sizes[int(next.Add(1))%len(sizes)])
			b.claimNew(p)
			if _, err := b.Complete(t.Context(), completionOf(p, want)); err != nil {
				t.Error(err)
			}
			if res, err := b.Claim(t.Context(), claimOf(p.Key.ID)); err != nil || string(res.Outcome) != want {
				t.Errorf("got %d bytes, %v, want the %d that were stored", len(res.Outcome), err, len(want))
			}
		})
	})
}

// withBatchingPeers makes the other processes of the suite send their requests in batches.
func withBatchingPeers(t *testing.T, h conformance.Harness) conformance.Harness {
	t.Helper()
	force := testenv.ForceBatches(t)
	peer := h.Peer
	h.Peer = func(t testing.TB, d driver.Driver) driver.Driver {
		t.Helper()
		return peer(force(t), d)
	}
	return h
}

func TestBatchesConform(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite with all requests in batches; those of its peers always are")
	conform := func(t *testing.T, h conformance.Harness, kinds ...batch.Kind) {
		t.Helper()
		force := testenv.ForceBatches(t)
		open := h.Open
		h.Open = func(t testing.TB) driver.Driver {
			t.Helper()
			return open(force(t))
		}
		t.Cleanup(func() { wantBatchesOf(t, batch.ProbeIn(force(t).Context()), kinds...) })
		conformance.Run(t, withBatchingPeers(t, h))
	}
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		conform(t, sqliteHarness(), batch.Claim, batch.Completion, batch.Step)
	})
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		testenv.Backend(t, s.backend)
		conform(t, s.harness(), batch.Renewal, batch.Step, batch.Claim, batch.Completion)
	})
}

// wantBatchesOf checks that batches served each kind of request, unless -run selects subtests.
func wantBatchesOf(t *testing.T, probe *batch.Probe, kinds ...batch.Kind) {
	t.Helper()
	for _, kind := range kinds {
		t.Logf("batches served %d requests of the kind %v", probe.Served(kind), kind)
		if probe.Served(kind) == 0 && !strings.Contains(flag.Lookup("test.run").Value.String(), "/") {
			t.Errorf("got no %v in a batch, want some", kind)
		}
	}
}

func TestAFailingMemberOfAGroupCommitFailsAlone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.onlyFullBatches()
	b.db.MustExec(`CREATE TRIGGER refuse BEFORE INSERT ON idem_records WHEN (SELECT count(*) FROM idem_records) = 63
		BEGIN SELECT RAISE(ROLLBACK, 'refused'); END`)
	var failed atomic.Int64
	atOnce(members("k"), func(p driver.ClaimParams) {
		if _, err := b.Claim(t.Context(), p); err != nil {
			failed.Add(1)
		}
	})
	if failed.Load() != 1 || b.rows() != 63 {
		t.Errorf("got %d errors and %d rows, want 1 and 63", failed.Load(), b.rows())
	}
}

func TestVerifyWarnsOfAPoolWithoutALimit(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	for limit, want := range map[int]bool{0: true, 20: false} {
		b.db.SetMaxOpenConns(limit)
		res, err := b.Verify(t.Context(), driver.VerifyParams{Guarantees: driver.GuaranteeSet(driver.AtLeastOnce)})
		testenv.Must(t, err)
		if got := strings.Contains(strings.Join(res.Warnings, " "), "SetMaxOpenConns"); got != want {
			t.Errorf("limit %d: got %q, want a warning: %v", limit, res.Warnings, want)
		}
	}
}
