package histories

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
)

// You can pass these flags to go test.
var (
	countFlag = flag.Int("histories.count", 0, "number of histories to check, or 0 for the number set in the test")
	seedFlag  = flag.Uint64("histories.seed", 0, "`seed` of the first history, or 0 for a random one")
	htmlFlag  = flag.String("histories.html", "", "`directory` for visualizations of histories that break a rule")
)

// Default values for [Options].
const (
	DefaultHistories = 200
	DefaultHandles   = 3
	DefaultParallel  = 16
)

// Options controls how many histories are checked. Zero fields use their defaults.
type Options struct {
	Histories int // the number of histories (default [DefaultHistories]), overridden by the -histories.count flag
	Handles   int // the number of handles to the store (default [DefaultHandles])
	Parallel  int // how many histories run concurrently (default [DefaultParallel])
}

// maxFailuresShown is how many histories can break a rule or time out before the search stops.
// Since several run at the same time, a few more may be printed.
const maxFailuresShown = 3

// Check runs random histories against a driver and fails the test if any of them violates a rule of
// package driver. It uses only the harness's Open and Peer. Histories run in real time on a shared
// store, each with its own key.
func Check(t *testing.T, h conformance.Harness, o Options) {
	t.Helper()
	if h.Open == nil {
		t.Fatal("histories: Harness.Open is required")
	}
	d := h.Open(t)
	if d == nil {
		t.Fatal("histories: Harness.Open returned a nil driver")
	}
	handles := []driver.Driver{d}
	for len(handles) < cmp.Or(o.Handles, DefaultHandles) {
		if h.Peer != nil {
			handles = append(handles, h.Peer(t, d))
		} else {
			handles = append(handles, d)
		}
	}
	if slices.Contains(handles, nil) {
		t.Fatal("histories: Harness.Peer returned a nil driver")
	}
	t.Run("step by step", func(t *testing.T) { checkSequential(t, handles) })
	t.Run("at once", func(t *testing.T) { checkConcurrent(t, handles, o) })
}

// searchStats accumulates the results across all histories.
type searchStats struct {
	mu                                            sync.Mutex
	histories, calls, unansweredCalls             int
	takeovers, errLostCalls, violations, timedOut int
	reports                                       []string
}

func checkConcurrent(t *testing.T, handles []driver.Driver, o Options) {
	t.Helper()
	s := searchConfig{
		seed:        cmp.Or(*seedFlag, rand.Uint64()),
		count:       cmp.Or(*countFlag, o.Histories, DefaultHistories),
		parallel:    cmp.Or(o.Parallel, DefaultParallel),
		maxFailures: maxFailuresShown, htmlDir: *htmlFlag,
	}
	s.checkAndReport(t, handles)
}

func (n *searchStats) summary(seed uint64) string {
	return fmt.Sprintf("%d histories from seed %d: %d calls, %d of them without a response, %d takeovers, %d calls that returned ErrLost, "+
		"%d histories that break a rule", n.histories, seed, n.calls, n.unansweredCalls, n.takeovers, n.errLostCalls, n.violations)
}

// searchConfig specifies which histories to check.
type searchConfig struct {
	seed            uint64 // the first history's seed
	count, parallel int
	maxFailures     int    // stop after this many histories break a rule
	htmlDir         string // the directory for diagrams, or empty for none
}

func (s searchConfig) checkAndReport(t *testing.T, handles []driver.Driver) {
	t.Helper()
	found := s.checkHistories(t, handles)
	for _, text := range found.reports {
		t.Error(text)
	}
	t.Log(found.summary(s.seed))
	if found.timedOut > 0 {
		t.Errorf("could not check %d histories, because the search for a valid call order timed out", found.timedOut)
	}
}

// checkHistories checks s.count histories. It stops early once s.maxFailures of them break a rule
// or time out.
func (s searchConfig) checkHistories(t testing.TB, handles []driver.Driver) *searchStats {
	t.Helper()
	run := newKeyPrefix()
	caps := handles[0].Capabilities()
	m := newModel(caps)
	n := &searchStats{}
	seeds := make(chan uint64)
	var wg sync.WaitGroup
	for range s.parallel {
		wg.Go(func() {
			for seed := range seeds {
				one := newHistory(seed, fmt.Sprintf("%s-%d", run, seed))
				one.runRandomClients(t.Context(), handles, caps)
				n.add(one, one.check(m), s.htmlDir)
			}
		})
	}
	for i := range s.count {
		if n.hasEnoughFailures(s.maxFailures) {
			break
		}
		seeds <- s.seed + uint64(i)
	}
	close(seeds)
	wg.Wait()
	return n
}

// newKeyPrefix returns a random key prefix, so that several tests can use the same store without
// sharing keys.
func newKeyPrefix() string { return strconv.FormatUint(rand.Uint64(), 36) }

func (n *searchStats) hasEnoughFailures(enough int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.violations+n.timedOut >= enough
}

func (n *searchStats) add(h *history, o linearizabilityResult, html string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.histories++
	n.calls += len(h.calls)
	for _, result := range h.results {
		switch {
		case result.effectIsUnknown():
			n.unansweredCalls++
		case result.lost:
			n.errLostCalls++
		case result.claim.TookOver:
			n.takeovers++
		}
	}
	switch o.result {
	case porcupine.Ok:
		return
	case porcupine.Unknown:
		n.timedOut++
		return
	case porcupine.Illegal:
	}
	n.violations++
	text := "history is not linearizable (no order of the calls explains their results): " + h.timeline(o)
	if html != "" {
		file := filepath.Join(html, fmt.Sprintf("history-%d.html", h.seed))
		text += "\nsee the visualization in " + file
		if err := porcupine.VisualizePath(o.model, o.info, file); err != nil {
			text += ", which could not be written: " + err.Error()
		}
	}
	n.reports = append(n.reports, text)
}
