package histories

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// mutant is a small driver that breaks one rule. Its functions are called before the methods with
// the same names, and can change the stored record.
type mutant struct {
	*tiny.Store

	claim                    func(m mutant, p *driver.ClaimParams)
	complete, renew, release func(r *tiny.Record, t driver.Token)
}

func (m mutant) tamper(k driver.Key, f func(r *tiny.Record)) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if r, ok := m.Records[k]; ok {
		f(&r)
		m.Records[k] = r
	}
}

func (m mutant) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if m.claim != nil {
		m.claim(m, &p)
	}
	return m.Store.Claim(ctx, p)
}

func (m mutant) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if m.complete != nil {
		m.tamper(p.Key, func(r *tiny.Record) { m.complete(r, p.Token) })
	}
	return m.Store.Complete(ctx, p)
}

func (m mutant) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if m.renew != nil {
		m.tamper(p.Key, func(r *tiny.Record) { m.renew(r, p.Token) })
	}
	return m.Store.Renew(ctx, p)
}

func (m mutant) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if m.release != nil {
		m.tamper(p.Key, func(r *tiny.Record) { m.release(r, p.Token) })
	}
	return m.Store.Release(ctx, p)
}

// anyToken makes the store accept the token.
func anyToken(r *tiny.Record, t driver.Token) {
	if r.State == driver.StateClaimed {
		r.Token = t
	}
}

var mutants = map[string]mutant{
	"completes after a takeover": {complete: func(r *tiny.Record, t driver.Token) {
		if r.Attempt > 1 {
			anyToken(r, t)
		}
	}},
	"renews with any token":   {renew: anyToken},
	"releases with any token": {release: anyToken},
	"doesn't claim atomically": {claim: func(m mutant, p *driver.ClaimParams) {
		m.Mu.Lock()
		state, end := m.Records[p.Key].At(time.Now())
		m.Mu.Unlock()
		if state == 0 || state == driver.StateReleased || state == driver.StateClaimed && !time.Now().Before(end) {
			time.Sleep(500 * time.Microsecond) // a round trip
			m.tamper(p.Key, func(r *tiny.Record) {
				if r.State == driver.StateClaimed && r.Token != p.Token {
					r.LeaseEnd, r.OnLapse = time.Time{}, driver.TakeOver
				}
			})
		}
	}},
	"takes over a live lease": {claim: func(m mutant, p *driver.ClaimParams) {
		m.tamper(p.Key, func(r *tiny.Record) {
			if r.State == driver.StateClaimed && r.Token != p.Token && time.Until(r.LeaseEnd) < 20*time.Millisecond {
				r.LeaseEnd = time.Time{}
			}
		})
	}},
	"takes over a lapsed guard": {claim: func(m mutant, p *driver.ClaimParams) {
		m.tamper(p.Key, func(r *tiny.Record) { r.OnLapse = driver.TakeOver })
	}},
	"takes over despite a different fingerprint": {claim: func(m mutant, p *driver.ClaimParams) {
		m.tamper(p.Key, func(r *tiny.Record) { r.Fingerprint = nil })
	}},
	"takes a fingerprint's ignored bit for another version": {claim: func(m mutant, p *driver.ClaimParams) {
		m.tamper(p.Key, func(r *tiny.Record) {
			if len(r.Fingerprint) > 0 && len(p.Fingerprint) > 0 && r.Fingerprint[0] != p.Fingerprint[0] {
				r.Fingerprint = nil
			}
		})
	}},
	"never takes over": {claim: func(m mutant, p *driver.ClaimParams) {
		m.tamper(p.Key, func(r *tiny.Record) {
			if r.State == driver.StateClaimed && r.Token != p.Token {
				r.LeaseEnd = time.Now().Add(time.Minute)
			}
		})
	}},
	"doesn't recognize its own token": {claim: func(m mutant, p *driver.ClaimParams) {
		m.tamper(p.Key, func(r *tiny.Record) {
			if r.State == driver.StateClaimed && r.Token == p.Token {
				r.Token[0]++
			}
		})
	}},
}

// within is the number of histories within which each fault must be found.
const within = 500

// seed is the first seed, so that each run of the test makes the same histories.
const seed = 1

// find checks histories of the mutant in a bubble, so that the time for a lease does not depend on
// the speed of the machine.
func (m mutant) find(t *testing.T, html string) (n *searchStats) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m.Store = tiny.New()
		n = searchConfig{seed: seed, count: within, parallel: 4, maxFailures: 1, htmlDir: html}.checkHistories(t, []driver.Driver{m, m, m})
	})
	return n
}

func TestMutants(t *testing.T) {
	t.Parallel()
	for name, m := range mutants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := m.find(t, "")
			if n.violations == 0 {
				t.Fatalf("no history has found the fault: %s", n.summary(seed))
			}
			t.Logf("history %d has found the fault\n%s", n.histories, n.reports[0])
		})
	}
}

func TestBrokenHistoryIsDrawn(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	n := mutants["takes over a live lease"].find(t, folder)
	files, err := filepath.Glob(filepath.Join(folder, "*.html"))
	if err != nil || n.violations == 0 || len(files) != n.violations {
		t.Fatal(n.summary(seed), files, err)
	}
	page, err := os.ReadFile(files[0])
	if err != nil || !strings.Contains(string(page), "Claimed") || !strings.Contains(n.reports[0], folder) {
		t.Errorf("%v\n%s", err, n.reports[0])
	}
}
