package conformance

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
)

// server simulates the harness that a user writes for a store on a server. It doesn't set Bubble,
// and the store's clock keeps running during each request, including the one that Advance makes.
type server struct {
	latency      time.Duration // of claims and completions
	advanceTakes time.Duration
	sleepsBelow  time.Duration // for a shorter step, Advance sleeps instead of making a request
}

var (
	nearServer = server{latency: 500 * time.Microsecond, advanceTakes: 500 * time.Microsecond}
	// sleepingServer follows the advice in [Harness.Advance].
	sleepingServer = server{latency: time.Millisecond, advanceTakes: 40 * time.Millisecond, sleepsBelow: time.Second}
)

var servers = map[string]server{
	"near":         nearServer,
	"sleeping":     sleepingServer,
	"slow Advance": {latency: time.Millisecond, advanceTakes: 5 * time.Millisecond},
	"far":          {latency: 20 * time.Millisecond, advanceTakes: 40 * time.Millisecond},
}

// provesEveryRule reports whether the server is fast enough for every case to reach a verdict.
func (srv server) provesEveryRule() bool { return srv == nearServer || srv == sleepingServer }

// run runs the case in a bubble that the suite doesn't know about, so the result doesn't depend on
// the machine's speed.
func (srv server) run(t *testing.T, f fault, c testCase) (r *recorder) {
	t.Helper()
	var offset atomic.Int64
	f.now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }

	h := f.slowedBy(srv.latency).harnessFor(true)
	h.Bubble = false
	h.Advance = func(_ testing.TB, d time.Duration) {
		if d < srv.sleepsBelow {
			time.Sleep(d)
			return
		}
		time.Sleep(srv.advanceTakes)
		offset.Add(int64(d))
	}

	synctest.Test(t, func(t *testing.T) { r = c.inFixedOrder().execute(t, h) })
	return r
}

func TestCorrectDriverPassesOnAServer(t *testing.T) {
	t.Parallel()
	for name, srv := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, c := range allCases() {
				if !c.canRunInBubble() {
					continue
				}
				r := srv.run(t, fault{}, c)
				if r.Failed() {
					t.Errorf("%s failed:\n%s", c.name, r.text())
				}
				if r.inconclusive && srv.provesEveryRule() {
					t.Errorf("%s is inconclusive, want a pass", c.name)
				}
			}
		})
	}
}

// missedOnAServer names the timing cases that catch a mutant only if requests take no time. Other
// cases still catch it.
var missedOnAServer = map[string]string{
	"ends leases early":  "guards/lapsed-guard-is-uncertain", // the error of 0.1 ms is shorter than a request
	"purges live claims": "purging/races-with-claims",        // each purge finishes before the claims arrive
}

func isTimingCase(name string) bool {
	group, _, _ := strings.Cut(name, "/")
	return slices.Contains([]string{"leases", "guards", "expiry", "lasting", "purging"}, group)
}

func TestBrokenTimingRuleFailsOrIsUnprovenOnAServer(t *testing.T) {
	t.Parallel()
	brokenCases := readMutants(t)
	for name, srv := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, f := range slices.Concat(leaseFaults, guardFaults, expiryFaults, lastingFaults) {
				srv.wantNoticed(t, f, brokenCases[f.name])
			}
		})
	}
}

// wantNoticed checks that at least one of the broken cases notices the fault, and that each timing
// case among them does.
func (srv server) wantNoticed(t *testing.T, f fault, brokenCases []string) {
	t.Helper()
	var noticed bool
	for _, name := range brokenCases {
		c := caseNamed(name)
		cell := c.resultCell(nil, srv.run(t, f, c))
		switch {
		case cell == cellFailed, strings.HasPrefix(cell, cellUnprovenPrefix) && !srv.provesEveryRule():
			noticed = true
		case isTimingCase(name) && name != missedOnAServer[f.name]:
			t.Errorf("the mutant that %s got %q in %s, want a failure", f.name, cell, name)
		}
	}
	if !noticed {
		t.Errorf("the mutant that %s passed, want a failure in one of %q", f.name, brokenCases)
	}
}

func TestSlowAdvanceHidesNoLeaseThatEndsEarlyOnce(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"near", "sleeping", "slow Advance"} {
		var shortened atomic.Bool
		f := fault{claim: func(_ *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
			if !shortened.Swap(true) {
				p.Lease -= 50 * time.Millisecond
			}
			return next(p)
		}}
		if !servers[name].run(t, f, caseNamed(leaseCase)).Failed() {
			t.Errorf("%s: %s passed, want a failure", name, leaseCase)
		}
	}
}

func TestSlowAdvanceFailsNoCorrectDriver(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"leases/end-on-time", "leases/keep-their-unit", "leases/renewed-lease-ends-too",
		"guards/retention-counts-from-the-lapse", "guards/tombstone-follows-the-retention",
		"expiry/retention-ends-on-time", "expiry/tombstone-follows-the-retention",
	} {
		c := caseNamed(name)
		for serverName, srv := range servers {
			v := &verdict{TB: t}
			c.report(v, nil, srv.run(t, fault{}, c))
			if v.failed {
				t.Errorf("%s: %s failed the test, want a pass: %s", serverName, name, v.text)
			}
		}
	}
}
