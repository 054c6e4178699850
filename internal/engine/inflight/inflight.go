// Package inflight lets concurrent callers of one key share the work of the
// first. The first caller leads: it does the work and reports its state. The
// others follow: they watch that state. Unlike with
// golang.org/x/sync/singleflight, followers see the state while the work
// continues, and need not wait for its end.
package inflight

import "sync"

// Group holds the keys that have a leader. The zero value is ready for use. A
// Group may be used concurrently.
type Group[K comparable, S any] struct {
	mu   sync.Mutex
	work map[K]*Work[S]
}

// Work is the work of a leader for a key. S is the type of the state that its
// followers see.
type Work[S any] struct {
	state   S
	done    bool
	changed chan struct{} // closed when the state changes; nil if no follower is watching
}

// Join makes the caller the leader of the key, with its work w, and returns
// nil. If the key has a leader, Join returns that leader's work instead.
func (g *Group[K, S]) Join(key K, w *Work[S]) *Work[S] {
	g.mu.Lock()
	defer g.mu.Unlock()
	if leader := g.work[key]; leader != nil {
		return leader
	}
	if g.work == nil {
		g.work = make(map[K]*Work[S])
	}
	g.work[key] = w
	return nil
}

// Report sets the state that the followers of w see. If w is nil, Report does
// nothing.
func (g *Group[K, S]) Report(w *Work[S], state S) {
	if w == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.setState(state)
}

// Leave ends the work w, and the key has no leader any more. If a follower is watching w, Leave
// sets the final state to last(). Otherwise the final state is zero, and followers that call Watch
// later must do the work themselves. The function is called under a lock and must not block.
func (g *Group[K, S]) Leave(key K, w *Work[S], last func() S) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.work[key] == w {
		delete(g.work, key)
	}
	w.done = true
	var state S
	if w.changed != nil {
		state = last()
	}
	w.setState(state)
}

// Forget makes the next caller of the key a leader, even if the key already has a leader.
func (g *Group[K, S]) Forget(key K) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.work, key)
}

// Abandon is like [Group.Forget], but does nothing unless w belongs to the key's current leader. The old leader can
// continue.
func (g *Group[K, S]) Abandon(key K, w *Work[S]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.work[key] == w {
		delete(g.work, key)
	}
}

// Watch returns the state of w, whether w is done, and a channel that is closed
// when either changes.
func (g *Group[K, S]) Watch(w *Work[S]) (state S, done bool, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.changed == nil && !w.done {
		w.changed = make(chan struct{})
	}
	return w.state, w.done, w.changed
}

func (w *Work[S]) setState(state S) {
	w.state = state
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
