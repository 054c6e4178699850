package idemsql_test

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/batch"
	"github.com/idem-go/idem/internal/testenv"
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

func atOnce(claims []driver.ClaimParams, f func(driver.ClaimParams)) {
	var all sync.WaitGroup
	for _, p := range claims {
		all.Go(func() { f(p) })
	}
	all.Wait()
}

func (b *bundle) claimNew(p driver.ClaimParams) {
	if res, err := b.Claim(b.t.Context(), p); err != nil || res.Decision != driver.DecisionClaimed || res.Attempt != 1 {
		b.t.Errorf("%q: got %+v, %v, want the first claim", p.Key.ID, res, err)
	}
}

func (b *bundle) completeWithID(p driver.ClaimParams) {
	if _, err := b.Complete(b.t.Context(), completionOf(p, p.Key.ID)); err != nil {
		b.t.Errorf("%q: got %v, want a completion", p.Key.ID, err)
	}
}

func (b *bundle) replayID(p driver.ClaimParams) {
	if res, err := b.Claim(b.t.Context(), claimOf(p.Key.ID)); err != nil || string(res.Outcome) != p.Key.ID {
		b.t.Errorf("got %q, %v, want %q", res.Outcome, err, p.Key.ID)
	}
}

// timelessRows returns the columns that do not depend on the clock.
func (b *bundle) timelessRows() (all [][]any) {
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
	compare := func(t *testing.T, batched, single *bundle) {
		t.Helper()
		idemsql.OnlyFullBatches(batched.Store)
		claims := members("k")
		for _, f := range []func(*bundle, driver.ClaimParams){(*bundle).claimNew, (*bundle).completeWithID, (*bundle).replayID} {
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
		compare(t, s.open(t), s.open(t))
	})
}

// A batch that always failed would go unnoticed otherwise, because its members then send their own statements.
func TestABatchTakesOneStatement(t *testing.T) {
	t.Parallel()
	for name, s := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, proxy := s.through(t, s.open(t), idemsql.WithReadFirst())
			idemsql.OnlyFullBatches(b.Store)
			claims := members("k")
			shared := []bool{s.backend != testenv.MySQL, !s.family(), true}
			for i, f := range []func(driver.ClaimParams){b.claimNew, b.completeWithID, b.replayID} {
				before := proxy.RoundTrips()
				atOnce(claims, f)
				if got := proxy.RoundTrips() - before; shared[i] && got > 4 {
					t.Errorf("phase %d: got %d round trips, want at most 4", i, got)
				}
			}
		})
	}
}

func TestABatchGrantsAKeyOnce(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t, idemsql.WithReadFirst())
		idemsql.OnlyFullBatches(b.Store)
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
		b := s.open(t, idemsql.WithReadFirst())
		idemsql.OnlyFullBatches(b.Store)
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
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b, proxy := s.through(t, s.open(t), idemsql.WithReadFirst())
		idemsql.OnlyFullBatches(b.Store)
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

func TestAFailingMemberOfAGroupCommitFailsAlone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	idemsql.OnlyFullBatches(b.Store)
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
