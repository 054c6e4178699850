package conformance

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
)

// longDuration is a lease or retention that outlasts a case, unless the case advances the clock.
const longDuration = time.Minute

// testFormat is the record format that most cases use.
const testFormat = 1

// suite is passed to each case. It contains a driver with an empty store.
type suite struct {
	*recorder
	h           Harness
	d           driver.Driver
	caps        driver.Capabilities
	ctx         context.Context
	startedAt   time.Time
	clockOffset time.Duration // how far Advance moved the clock ahead of real time
	advanceTook time.Duration // real time spent in Advance that was subtracted from clockOffset

	advanceJumps    bool // Advance returned early at least once, so if it takes long, it stalled
	wantsAnotherTry bool

	// tieBreak separates events that a case would otherwise start at the same moment. It's 0 except
	// in the suite's self-test. There, a nanosecond is enough to fix their order, because a
	// bubble's clock moves only when all goroutines are blocked.
	tieBreak time.Duration
	races    int // calls to runConcurrently, which breaks ties in alternating order

	slowestCallNanos *atomic.Int64 // how long the slowest call took
}

func newSuite(r *recorder, h Harness) *suite {
	d := requireDriver(r, "Open", h.Open(r))
	return &suite{
		recorder: r, h: h, d: d, caps: d.Capabilities(), startedAt: time.Now(), slowestCallNanos: new(atomic.Int64),
		ctx: context.WithValue(r.Context(), driverCtxKey{}, d),
	}
}

// requireDriver fails the test if d, which the Harness field returned, is nil.
func requireDriver(t testing.TB, field string, d driver.Driver) driver.Driver {
	t.Helper()
	if d == nil {
		t.Fatalf("Harness.%s returned a nil driver", field)
	}
	return d
}

// openPeer returns another handle to the same data.
func (s *suite) openPeer() driver.Driver {
	if s.h.Peer == nil {
		return s.d
	}
	return requireDriver(s, "Peer", s.h.Peer(s, s.d))
}

// openHandles returns n handles to the same data.
func (s *suite) openHandles(n int) []driver.Driver {
	list := []driver.Driver{s.d}
	for len(list) < n {
		list = append(list, s.openPeer())
	}
	return list
}

// elapsed returns the time since the case started, including any time that Advance skipped.
func (s *suite) elapsed() time.Duration { return time.Since(s.startedAt) + s.clockOffset }

// elapsedAtMost is like elapsed, but allows for a store's clock that kept running while Advance
// moved it.
func (s *suite) elapsedAtMost() time.Duration { return s.elapsed() + s.advanceTook }

func (s *suite) advance(d time.Duration) {
	if s.h.Advance == nil {
		time.Sleep(d)
		return
	}
	before := time.Now()
	s.h.Advance(s.recorder, d)
	took := min(d, time.Since(before))
	s.clockOffset += d - took
	s.advanceJumps = s.advanceJumps || took < d
	if slept := !s.advanceJumps && d >= longDuration; !slept { // an Advance that sleeps moves the clock only once
		s.advanceTook += took
	}
}

// shortDuration returns a lease or retention whose end a case can wait for.
func (s *suite) shortDuration() time.Duration {
	return max(100*time.Millisecond, 20*s.caps.ClockPrecision, 2*s.maxLeaseSkew())
}

// maxLeaseSkew returns how late a lease may end if the driver relies on the application's clocks.
func (s *suite) maxLeaseSkew() time.Duration { return 2 * s.caps.MaxClockSkew }

// waitForExpiry waits until a lease or retention of length d, which must have started already, is
// certain to be over.
func (s *suite) waitForExpiry(d time.Duration) {
	s.advance(d + 2*s.caps.ClockPrecision + s.maxLeaseSkew() + time.Millisecond)
}

// runConcurrently makes n concurrent calls to f and waits for all of them.
func (s *suite) runConcurrently(n int, f func(i int)) {
	race := s.races
	s.races++

	start := make(chan struct{})
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			defer s.recoverPanic()
			<-start
			time.Sleep(time.Duration(placeInRound(race, i, n)) * s.tieBreak)
			f(i)
		})
	}
	close(start)
	wg.Wait()
}

// runStaggered is like runConcurrently, but varies the order of the calls from round to round. In
// the first two rounds, they all start at the same time. After that, they start one after another,
// alternating direction and with growing pauses.
func (s *suite) runStaggered(round, n int, f func(i int)) {
	s.runConcurrently(n, func(i int) {
		time.Sleep(time.Duration(placeInRound(round, i, n)*(round/2)) * 10 * time.Microsecond)
		f(i)
	})
}

// placeInRound returns caller i's position among n callers, reversing the order in every other
// round.
func placeInRound(round, i, n int) int {
	if round%2 == 1 {
		return n - 1 - i
	}
	return i
}

// inKeyOrder iterates over a map in the same order on every run, so that failures are reproducible.
func inKeyOrder[K cmp.Ordered, V any](table map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, k := range slices.Sorted(maps.Keys(table)) {
			if !yield(k, table[k]) {
				return
			}
		}
	}
}

func newToken() (t driver.Token) {
	_, _ = rand.Read(t[:]) // never fails
	return t
}

func key(id string) driver.Key { return driver.Key{Scope: "conformance", ID: id} }

// atLeastOnceClaim returns an AtLeastOnce claim with a new token.
func atLeastOnceClaim(ttl time.Duration) driver.ClaimParams {
	return driver.ClaimParams{
		Key: key("key"), Token: newToken(), Lease: ttl, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Format: testFormat,
	}
}

// atMostOnceClaim returns an AtMostOnce claim with a new token.
func atMostOnceClaim(ttl time.Duration) driver.ClaimParams {
	p := atLeastOnceClaim(ttl)
	p.OnLapse, p.Guarantee, p.Retention = driver.Uncertain, driver.AtMostOnce, driver.RetainForever
	return p
}

// claimParams returns a claim with a long lease, under a guarantee that the driver declares.
func (s *suite) claimParams() driver.ClaimParams {
	if s.caps.Guarantees.Has(driver.AtLeastOnce) {
		return atLeastOnceClaim(longDuration)
	}
	return atMostOnceClaim(longDuration)
}

// withNewToken returns p with a new token, as another caller would send it.
func withNewToken(p driver.ClaimParams) driver.ClaimParams {
	p.Token = newToken()
	return p
}

func fingerprint(s string) []byte { return []byte("v1: " + s) }

// claim makes the claim, and fails the case if it returns an error.
func (s *suite) claim(p driver.ClaimParams) driver.ClaimResult { return s.claimOn(s.d, p) }

func (s *suite) claimOn(d driver.Driver, p driver.ClaimParams) driver.ClaimResult {
	defer s.trackSlowestCall()()
	res, err := d.Claim(s.ctx, p)
	if err != nil {
		s.Fatalf("Claim returned %v", err)
	}
	return res
}

// wantDecision makes the claim, and checks its decision.
func (s *suite) wantDecision(d driver.Decision, p driver.ClaimParams) driver.ClaimResult {
	res := s.claim(p)
	if res.Decision != d {
		s.Fatalf("the claim returned %v, want %v", res.Decision, d)
	}
	return res
}

// wantGranted makes the claim, and checks that it is granted.
func (s *suite) wantGranted(p driver.ClaimParams) driver.ClaimResult {
	return s.wantDecision(driver.DecisionClaimed, p)
}

var testOutcome = []byte("outcome")

func completeParams(p driver.ClaimParams) driver.CompleteParams {
	return driver.CompleteParams{
		Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: testOutcome,
		Retention: longDuration, Format: p.Format,
	}
}

func uncertainCompleteParams(p driver.ClaimParams) driver.CompleteParams {
	c := completeParams(p)
	c.To, c.Outcome, c.Retention = driver.StateUncertain, nil, driver.RetainForever
	return c
}

func (s *suite) complete(c driver.CompleteParams) driver.CompleteResult {
	defer s.trackSlowestCall()()
	res, err := s.d.Complete(s.ctx, c)
	if err != nil {
		s.Fatalf("Complete returned %v", err)
	}
	return res
}

func (s *suite) tryRelease(p driver.ClaimParams) error {
	_, err := s.d.Release(s.ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: longDuration})
	return err
}

func (s *suite) release(p driver.ClaimParams) {
	if err := s.tryRelease(p); err != nil {
		s.Fatalf("Release returned %v", err)
	}
}

func (s *suite) tryRenew(p driver.ClaimParams, d time.Duration) (driver.RenewResult, error) {
	return s.d.Renew(s.ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: d})
}

func (s *suite) renew(p driver.ClaimParams, d time.Duration) driver.RenewResult {
	defer s.trackSlowestCall()()
	res, err := s.tryRenew(p, d)
	if err != nil {
		s.Fatalf("Renew returned %v", err)
	}
	return res
}

// newID returns a unique effect ID, since different cases may write their effects to the same
// table.
func newID() string {
	t := newToken()
	return hex.EncodeToString(t[:8])
}
