package conformance

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/driver"
)

// RunBenchmarks measures the calls that the engine makes to a driver. Each kind of call has one
// sub-benchmark with a single goroutine ("first-call") and one with many ("first-call-parallel").
// Because benchmarks measure real time, Harness.Bubble and Harness.Advance have no effect.
func RunBenchmarks(b *testing.B, h Harness) {
	b.Helper()
	if mistake := h.validate(); mistake != "" {
		b.Fatal("conformance: " + mistake)
	}
	for _, step := range []struct {
		name  string
		needs need
		run   func(w *benchmarkWorker) error
	}{
		{"first-call", declaresLeases, (*benchmarkWorker).firstCall},
		{"release", declaresLeases, (*benchmarkWorker).release},
		{"replay", declaresLeases, (*benchmarkWorker).replay},
		{"renew", declaresLeases, (*benchmarkWorker).renew},
		{"exactly-once", declaresExactlyOnce, (*benchmarkWorker).exactlyOnce},
		{"exactly-once-replay", declaresExactlyOnce, (*benchmarkWorker).exactlyOnceReplay},
	} {
		b.Run(step.name, func(b *testing.B) {
			w := newBenchmarkWorker(b, h, step.needs)
			b.ReportAllocs()
			for b.Loop() {
				if err := step.run(w); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(step.name+"-parallel", func(b *testing.B) {
			w := newBenchmarkWorker(b, h, step.needs)
			b.SetParallelism(32)
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := step.run(w); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}

// benchmarkWorker makes a benchmark's driver calls. Its methods are called concurrently.
type benchmarkWorker struct {
	s          *suite
	tx         driver.Transactor
	keyCounter atomic.Int64

	completedClaim, committedClaim, liveClaim driver.ClaimParams
}

func newBenchmarkWorker(b *testing.B, h Harness, needs need) *benchmarkWorker {
	b.Helper()
	d := requireDriver(b, "Open", h.Open(b))
	s := &suite{h: h, d: d, caps: d.Capabilities(), ctx: context.WithValue(b.Context(), driverCtxKey{}, d)}
	if mistake := h.validateFor(s.caps); mistake != "" {
		b.Fatal("conformance: " + mistake)
	}
	if !needs.isMet(s) {
		b.Skip("needs " + needs.description)
	}
	w := &benchmarkWorker{s: s, completedClaim: s.claimParams(), liveClaim: s.claimParams(), committedClaim: exactlyOnceClaim("committed")}
	w.tx, _ = driver.As[driver.Transactor](d)
	w.liveClaim.Key = key("live")
	var err error
	if declaresLeases.isMet(s) {
		err = w.claimAndComplete(w.completedClaim)
		if err == nil {
			_, err = d.Claim(s.ctx, w.liveClaim)
		}
	}
	if err == nil && declaresExactlyOnce.isMet(s) {
		err = w.transact(w.committedClaim)
	}
	if err != nil {
		b.Fatal(err)
	}
	return w
}

// withNewKey returns p with a new key and a new token.
func (w *benchmarkWorker) withNewKey(p driver.ClaimParams) driver.ClaimParams {
	p = withNewToken(p)
	p.Key = key("new" + strconv.FormatInt(w.keyCounter.Add(1), 10))
	return p
}

func (w *benchmarkWorker) claimAndComplete(p driver.ClaimParams) error {
	if _, err := w.s.d.Claim(w.s.ctx, p); err != nil {
		return err
	}
	_, err := w.s.d.Complete(w.s.ctx, completeParams(p))
	return err
}

func (w *benchmarkWorker) firstCall() error {
	return w.claimAndComplete(w.withNewKey(w.s.claimParams()))
}

func (w *benchmarkWorker) release() error {
	p := w.withNewKey(w.s.claimParams())
	if _, err := w.s.d.Claim(w.s.ctx, p); err != nil {
		return err
	}
	_, err := w.s.d.Release(w.s.ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token})
	return err
}

func (w *benchmarkWorker) replay() error {
	_, err := w.s.d.Claim(w.s.ctx, withNewToken(w.completedClaim))
	return err
}

func (w *benchmarkWorker) renew() error {
	_, err := w.s.d.Renew(w.s.ctx, driver.RenewParams{Key: w.liveClaim.Key, Token: w.liveClaim.Token, Lease: longDuration})
	return err
}

func (w *benchmarkWorker) exactlyOnce() error { return w.transact(w.withNewKey(w.committedClaim)) }

func (w *benchmarkWorker) exactlyOnceReplay() error {
	return w.transact(withNewToken(w.committedClaim))
}

func (w *benchmarkWorker) transact(p driver.ClaimParams) error {
	for {
		_, err := w.tx.Transact(w.s.ctx, driver.TransactParams{Claim: p}, w.s.effectFunc(p, p.Key.ID))
		if err == nil || !isTransient(err) {
			return err
		}
	}
}
