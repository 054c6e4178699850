// Package inflight lets concurrent callers with the same key share the first one's work. That
// caller leads and reports its state, while the others follow. Unlike with
// golang.org/x/sync/singleflight, followers can see the state while the work is under way, so they
// don't have to wait for it to end.
package inflight

import "sync"

// Group tracks which keys have a leader. It's safe for concurrent use, and its zero value is ready
// to use.
type Group[K comparable, S any] struct {
	mu   sync.Mutex
	work map[K]*Work[S]
}

// Work is a leader's progress on a key, which its followers see as a state of type S.
type Work[S any] struct {
	state   S
	done    bool
	changed chan struct{} // closed when the state changes; nil if no follower is watching
}

// Join makes w the key's leader and returns nil. If the key already has a leader, it returns that
// leader's work instead.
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

// HasLeader reports whether [Group.Join] would make its caller a follower.
func (g *Group[K, S]) HasLeader(key K) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.work[key] != nil
}

// Report updates the state that w's followers see. It does nothing if w is nil.
func (g *Group[K, S]) Report(w *Work[S], state S) {
	if w == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.setState(state)
}

// Leave ends w, so that the key's next caller becomes a leader. It calls last for the final state
// only if a follower is watching. Otherwise, the final state is zero, and a follower that calls
// Watch later has to do the work itself.
//
// last runs under a lock, so it must not block.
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

// Abandon stops new callers from following w, which can keep running. Unlike [Group.Forget], it
// leaves a newer leader in place.
func (g *Group[K, S]) Abandon(key K, w *Work[S]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.work[key] == w {
		delete(g.work, key)
	}
}

// Watch returns the state of w, whether w is done, and a channel that is closed when either
// changes.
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
