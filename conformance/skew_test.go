package conformance

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
)

const peersCase = "capabilities/shared-drivers-have-peers"

// skewedHandle is a correct handle whose claims read a clock that's ahead. It adds a margin for
// skew to each lease.
type skewedHandle struct {
	*mutant

	ahead time.Duration
	delay time.Duration // before each claim
}

func (h skewedHandle) Claim(_ context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	time.Sleep(h.delay)
	p.Lease += h.Capabilities().MaxClockSkew
	return h.ClaimAt(h.Now().Add(h.ahead), p)
}

func (h skewedHandle) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	p.Lease += h.ahead + h.Capabilities().MaxClockSkew
	return h.mutant.Renew(ctx, p)
}

// skewedHarness returns f's harness for a driver that declares the given skew, and whose peers are
// ahead by that much.
func (f fault) skewedHarness(skew, delay time.Duration) Harness {
	f.caps = func(c *driver.Capabilities) {
		c.Shared = true
		c.ApplicationClock = true
		c.MaxClockSkew = skew
	}

	h := f.harnessFor(true)
	h.Open = func(tb testing.TB) driver.Driver {
		tb.Helper()
		return skewedHandle{mutant: f.open(tb, true), delay: delay}
	}
	h.Peer = func(_ testing.TB, d driver.Driver) driver.Driver {
		peer := d.(skewedHandle)
		peer.ahead = skew
		return peer
	}
	return h
}

func TestDriverThatAllowsForSkewPassesEvenIfItIsSlow(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		peersCase,
		"clocks/claims-are-timed-when-decided",
		"takeover/another-fingerprint-takes-nothing",
		"transactions/own-commit-is-recognised-behind-a-tombstone",
	} {
		for _, skew := range []time.Duration{time.Millisecond, time.Second, time.Minute} {
			for _, delay := range []time.Duration{0, 60 * time.Millisecond, 10 * time.Second} {
				if r := caseNamed(name).inFixedOrder().execute(t, fault{}.skewedHarness(skew, delay)); r.Failed() {
					t.Errorf("%s failed with a skew of %v and a delay of %v:\n%s", name, skew, delay, r.text())
				}
			}
		}
	}
}

func TestStallInAdvanceIsNotMistakenForSkew(t *testing.T) {
	t.Parallel()
	for call := int64(1); call <= 4; call++ {
		h := stallingInAdvance(call, 50*time.Millisecond).skewedHarness(10*time.Millisecond, 0)
		if r := caseNamed(peersCase).execute(t, h); r.Failed() {
			t.Errorf("%s failed after a stall in call %d of Advance:\n%s", peersCase, call, r.text())
		}
	}
}

func TestRenewalWithoutAMarginForSkewFails(t *testing.T) {
	t.Parallel()
	const skew = time.Second
	f := fault{renew: func(_ *mutant, p driver.RenewParams, next renewNext) (driver.RenewResult, error) {
		p.Lease -= skew
		return next(p)
	}}
	if !caseNamed(peersCase).execute(t, f.skewedHarness(skew, 0)).Failed() {
		t.Errorf("%s passed", peersCase)
	}
}
