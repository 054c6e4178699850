package histories

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/idem-go/idem/driver"
)

// maxTokens is the number of different tokens in checkSequential.
const maxTokens = 4

// checkSequential has a single client make random calls, and compares the driver with the model
// after each one.
func checkSequential(t *testing.T, handles []driver.Driver) {
	t.Helper()
	caps := handles[0].Capabilities()
	m := newModel(caps)
	run := newKeyPrefix()
	keys := 0
	rapid.Check(t, func(rt *rapid.T) {
		keys++
		h := newHistory(0, fmt.Sprintf("%s-step-%d", run, keys))
		for range maxTokens {
			h.newToken()
		}
		states := []recordState{{}}
		for range rapid.IntRange(1, 12).Draw(rt, "steps") {
			c, pause := drawCall(rt, len(handles), caps)
			if pause > 0 {
				time.Sleep(pause)
				continue
			}
			result := h.sendAndRecord(t.Context(), handles[c.handleIndex], c)
			if result.effectIsUnknown() {
				rt.Fatalf("%v → %s", c, result.describe(c.method, 0))
			}
			c = h.calls[len(h.calls)-1] // c now also has its start and end times
			if states = m.stepAll(states, c, result); len(states) == 0 {
				rt.Fatalf("%v → %s: the rules do not allow this result", c, result.describe(c.method, 0))
			}
		}
	})
}

// drawCall draws a call, or a pause in which leases expire.
func drawCall(rt *rapid.T, handles int, caps driver.Capabilities) (call, time.Duration) {
	what := rapid.SampledFrom([]method{
		methodClaim, methodClaim, methodClaim, methodRenew, methodRelease, methodComplete, methodCompleteUncertain, "",
	}).Draw(rt, "method")
	c := call{method: what}
	if what == "" {
		return c, rapid.SampledFrom([]time.Duration{5 * time.Millisecond, 15 * time.Millisecond}).Draw(rt, "pause")
	}
	c.handleIndex = rapid.IntRange(0, handles-1).Draw(rt, "handle")
	c.token = tokenNames[rapid.IntRange(0, maxTokens-1).Draw(rt, "token")]
	switch what {
	case methodClaim:
		lapses := []driver.OnLapse{driver.TakeOver}
		if caps.Guarantees.Has(driver.AtMostOnce) {
			lapses = append(lapses, driver.Uncertain)
		}
		if !caps.Guarantees.Has(driver.AtLeastOnce) {
			lapses = lapses[1:]
		}
		c.onLapse = rapid.SampledFrom(lapses).Draw(rt, "lapse")
		c.fingerprint = rapid.SampledFrom(fingerprints).Draw(rt, "fingerprint")
		c.lease = drawLease(rt)
	case methodRenew:
		c.lease = drawLease(rt)
	case methodComplete:
		c.outcome = rapid.SampledFrom([]string{"x", "y"}).Draw(rt, "outcome")
	case methodCompleteUncertain, methodRelease:
	}
	return c, 0
}

func drawLease(rt *rapid.T) time.Duration {
	return rapid.SampledFrom([]time.Duration{3 * time.Millisecond, 10 * time.Millisecond, time.Minute}).Draw(rt, "lease")
}
