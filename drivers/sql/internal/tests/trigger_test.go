package tests_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// addTriggers copies every change to another table, as an online schema change does. MySQL and
// MariaDB then report an insert ID of 0 for each write.
func (b *testStore) addTriggers() {
	b.t.Helper()
	shadow := b.table + "_shadow"
	b.db.MustExec("CREATE TABLE " + shadow + " (n SERIAL, state INT)")
	b.t.Cleanup(func() { b.db.MustExec("DROP TABLE " + shadow) })
	for event, version := range map[string]string{"INSERT": "NEW", "UPDATE": "NEW", "DELETE": "OLD"} {
		b.db.MustExec(fmt.Sprintf("CREATE TRIGGER %[1]s_%[2]s AFTER %[2]s ON %[1]s FOR EACH ROW INSERT INTO %[3]s (state) VALUES (%[4]s.state)",
			b.table, event, shadow, version))
	}
}

// withEachRowCount runs a test on MySQL and MariaDB, with clients that count changed rows and with
// those that count found rows.
func withEachRowCount(t *testing.T, test func(t *testing.T, s server)) {
	t.Helper()
	for _, name := range []string{"mysql", "mysql/found rows", "mariadb", "mariadb/found rows"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, servers[name])
		})
	}
}

// If this test's name began with TestConformance, make conformance-report would add its results to
// the report.
func TestTablesWithTriggersConform(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite on a table with triggers")
	const looksResent = "without its insert ID, a new claim looks like a resent one"
	for name, knownFailures := range map[string]map[string]string{
		"mysql":   {"claims/first-claim-is-granted": looksResent, "leases/short-ones-round-up": looksResent},
		"mariadb": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			s.hasTriggers = true
			testenv.Backend(t, s.backend)

			h := s.harness()
			h.Name += " with triggers"
			h.Report = ""
			h.KnownFailures = knownFailures
			peer := h.Peer
			h.Peer = func(t testing.TB, d driver.Driver) driver.Driver {
				t.Helper()
				return peer(triesBatches{t}, d)
			}
			conformance.Run(t, h)
		})
	}
}

// triesBatches makes a store send batches. Unlike [testenv.ForceBatches], it doesn't expect them to
// answer, because a trigger hides the results of their completions, and each of those then falls
// back to its own statement.
type triesBatches struct{ testing.TB }

func (t triesBatches) Context() context.Context { return new(batch.Probe).Into(t.TB.Context()) }

func TestTriggerHidesNoWrite(t *testing.T) {
	t.Parallel()
	withEachRowCount(t, func(t *testing.T, s server) {
		t.Helper()
		s.hasTriggers = true
		b := s.open(t)

		checkLeasedWrites(t, b)
		checkUnknownOutcomeIsResolved(t, b)
		checkTransactionCommitsOnce(t, b)
		checkJobIsStoredAndPostponed(t, b)
	})
}

func checkLeasedWrites(t *testing.T, b *testStore) {
	t.Helper()
	first := claimOf("leased")
	b.mustClaim(first, driver.DecisionClaimed)
	for _, lease := range []time.Duration{24 * time.Hour, time.Hour} { // the second renewal changes no row
		if res, err := b.Renew(t.Context(), renewalOf(first, lease)); err != nil || res.LeaseLeft < lease {
			t.Errorf("renewing: got %v, %v; want at least %v", res.LeaseLeft, err, lease)
		}
	}
	testenv.Must(t, testenv.ErrorOf(b.Release(t.Context(), releaseOf(first))))

	second := claimOf("leased")
	granted := b.mustClaim(second, driver.DecisionClaimed)
	if _, err := b.Renew(t.Context(), renewalOf(first, time.Hour)); !errors.Is(err, driver.ErrLost) {
		t.Errorf("renewing a released claim: got %v, want ErrLost", err)
	}
	completed := b.mustComplete(second, "paid")
	replay := b.mustClaim(claimOf("leased"), driver.DecisionCompleted)
	if completed.Already || replay.Fence != granted.Fence || !replay.CompletedAt.Equal(completed.CompletedAt) {
		t.Errorf("got fence %d and %+v, want a first completion that matches %+v", granted.Fence, completed, replay)
	}
}

func checkUnknownOutcomeIsResolved(t *testing.T, b *testStore) {
	t.Helper()
	claim := claimOf("unknown")
	granted := b.mustClaim(claim, driver.DecisionClaimed)
	completion := completionOf(claim, "")
	completion.To = driver.StateUncertain
	testenv.Must(t, testenv.ErrorOf(b.Complete(t.Context(), completion)))

	res, err := b.Resolve(t.Context(), driver.ResolveParams{
		Key: claim.Key, Fence: granted.Fence, Action: driver.ResolveCompleted, Outcome: []byte("paid"), Retention: time.Hour, Format: 1,
	})
	if err != nil || !res.Applied {
		t.Errorf("resolving: got %+v, %v; want it applied", res, err)
	}
}

func checkTransactionCommitsOnce(t *testing.T, b *testStore) {
	t.Helper()
	for _, want := range []driver.Decision{driver.DecisionClaimed, driver.DecisionCompleted} {
		res, err := b.transact(t.Context(), claimOf("transaction"), func(context.Context) error { return nil })
		if err != nil || res.Claim.Decision != want {
			t.Errorf("in a transaction: got %v, %v; want %v", res.Claim.Decision, err, want)
		}
	}
}

func checkJobIsStoredAndPostponed(t *testing.T, b *testStore) {
	t.Helper()
	b.mustSchedule("job", "first input", driver.DecisionClaimed)
	stored := b.mustSchedule("job", "second input", driver.DecisionInFlight)

	res, err := b.Postpone(t.Context(), driver.PostponeParams{Key: key("job"), Fence: stored.Fence, For: time.Hour, Format: 1})
	if err != nil || !res.Postponed {
		t.Errorf("postponing: got %+v, %v; want it postponed", res, err)
	}
}

// mustSchedule enqueues a job in a transaction of its own.
func (b *testStore) mustSchedule(id, input string, want driver.Decision) driver.ClaimResult {
	b.t.Helper()
	job := claimOf(id)
	job.Input = []byte(input)
	job.SameInput = true

	tx := b.db.MustBegin()
	res, err := b.Schedule(b.Join(b.t.Context(), tx), job)
	testenv.Must(b.t, errors.Join(err, tx.Commit()))
	if res.Decision != want {
		b.t.Fatalf("scheduling returned %v, want %v", res.Decision, want)
	}
	return res
}

func TestTriggerDoesNotStopSweeps(t *testing.T) {
	t.Parallel()
	s := servers["mysql"]
	s.hasTriggers = true
	b := s.open(t)
	b.mustClaim(claimOf("expired"), driver.DecisionClaimed)
	b.change(t, "purge_at = 1", "expired")

	store := b.sweeping(t)
	for calls := range 1000 { // the sweep runs in the background
		if b.allRows(t) == calls {
			return
		}
		testenv.Must(t, testenv.ErrorOf(store.Claim(t.Context(), claimOf(fmt.Sprint("new ", calls)))))
	}
	t.Error("the expired record is still there after 1000 calls, want it deleted")
}

// With clientFoundRows, a duplicate job's INSERT has the same result as a new job's on a table with
// a trigger.
func TestJobsTakeNoExtraRoundTripWithoutATrigger(t *testing.T) {
	t.Parallel()
	withEachRowCount(t, func(t *testing.T, s server) {
		t.Helper()
		b, proxy := s.through(t, s.open(t))
		testenv.Must(t, testenv.ErrorOf(verify(b.Store)))
		trips := func(id, input string, want driver.Decision) int {
			const beginAndCommit = 2
			before := proxy.RoundTrips()
			b.mustSchedule(id, input, want)
			return proxy.RoundTrips() - before - beginAndCommit
		}

		var first, duplicate int
		for _, id := range []string{"cold", "warm"} { // the first calls also prepare the statements
			first = trips(id, "first input", driver.DecisionClaimed)
			duplicate = trips(id, "second input", driver.DecisionInFlight)
		}
		if first != 2 || duplicate != 6 {
			t.Errorf("got %d round trips for a job and %d for its duplicate, want 2 and 6", first, duplicate)
		}
	})
}
