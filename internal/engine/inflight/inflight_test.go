package inflight_test

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/internal/engine/inflight"
)

func TestOneCallerOfAKeyLeads(t *testing.T) {
	t.Parallel()
	var group inflight.Group[string, int]
	var leaders, sum atomic.Int64
	var joined, wg sync.WaitGroup
	joined.Add(100)
	for range 100 {
		wg.Go(func() {
			w := new(inflight.Work[int])
			leader := group.Join("key", w)
			joined.Done()
			if leader == nil {
				leaders.Add(1)
				joined.Wait()
				group.Leave("key", w, func() int { return 7 })
				return
			}
			state, done, changed := group.Watch(leader)
			if !done {
				<-changed
				state, done, _ = group.Watch(leader)
			}
			if done && (state == 7 || state == 0) {
				sum.Add(1)
			}
		})
	}
	wg.Wait()
	if leaders.Load() != 1 || sum.Load() != 99 {
		t.Errorf("%d leaders, %d followers saw the end", leaders.Load(), sum.Load())
	}
}

func TestFollowersSeeWhatTheLeaderReports(t *testing.T) {
	t.Parallel()
	var group inflight.Group[string, string]
	w, other := new(inflight.Work[string]), new(inflight.Work[string])
	if group.Join("key", w) != nil || group.Join("other key", other) != nil || group.Join("key", other) != w {
		t.Fatal("the wrong caller leads")
	}
	_, _, changed := group.Watch(w)
	group.Report(w, "running")
	<-changed
	if state, done, _ := group.Watch(w); state != "running" || done {
		t.Error(state, done)
	}
	group.Leave("key", w, func() string { return "paid" })
	if state, done, _ := group.Watch(w); state != "paid" || !done {
		t.Error(state, done)
	}
	if group.Join("key", new(inflight.Work[string])) != nil {
		t.Error("the key still has a leader")
	}
}

func TestCallersAfterForgetDoNotShareOldWork(t *testing.T) {
	t.Parallel()
	var group inflight.Group[string, string]
	before, after := new(inflight.Work[string]), new(inflight.Work[string])
	group.Join("key", before)
	group.Forget("key")
	if group.Join("key", after) != nil {
		t.Fatal("the next caller does not lead")
	}
	group.Leave("key", before, func() string { return "" })
	if group.Join("key", new(inflight.Work[string])) != after {
		t.Error("the end of the forgotten work has ended the new one")
	}
}

func TestAbandoningOldWorkLeavesTheNewLeaderInPlace(t *testing.T) {
	t.Parallel()
	var g inflight.Group[string, int]
	old := new(inflight.Work[int])
	g.Join("k", old)
	g.Abandon("k", old)
	g.Join("k", new(inflight.Work[int]))

	g.Abandon("k", old)
	if !g.HasLeader("k") {
		t.Error("the key has no leader, want the new one")
	}
}
