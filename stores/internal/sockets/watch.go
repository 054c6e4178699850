package sockets

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

// A socket without an answer may be dead, or its statement may be slow or wait for a lock. Only the server knows, so a
// Watch asks it on a new connection. It compares the ages of statements instead of the IDs of sessions, which a pooler
// would hide.

const (
	tick = 500 * time.Millisecond

	// Settle is the pause of [Watch.Running].
	Settle = time.Second
)

// Watch says when to close a socket that waits for an answer.
type Watch struct {
	// Ask is how long a socket waits before the server is asked about it.
	Ask time.Duration
	// Limit is how long a socket waits while the server cannot be asked.
	Limit time.Duration
	// Running returns the statements of the store's user that are running on the server. Before it looks, it
	// must get one answer from the server and then pause for [Settle]. A statement that has waited in
	// the queue of a pooler has then begun, and is older than that.
	Running func(context.Context) (Statements, error)
	// AnyAge makes each running statement count for every socket, if the server's ages are not those of whole requests.
	AnyAge bool
}

// Statements is the answer of [Watch.Running].
type Statements struct {
	Ages  []time.Duration // for how long each statement had been running when the server looked
	Delay time.Duration   // the server looked at most this long before Running returned
}

// request is one wait of a socket.
type request struct {
	socket *socket
	since  moment
}

// sightings says when the server first and last had a statement that can be that of a request. Zero: never.
type sightings struct {
	first, last moment
	missed      bool // the last time, the server had no such statement
}

// Run closes the dead sockets of the set, until ctx ends.
func (w Watch) Run(ctx context.Context, s *Set) {
	seen := map[request]sightings{}
	for wait.Sleep(ctx, tick) {
		waiting := s.requests()
		for r := range seen {
			if !slices.Contains(waiting, r) {
				delete(seen, r)
			}
		}
		overdue := slices.DeleteFunc(waiting, func(r request) bool { return !w.isOverdue(r, seen[r].last) })
		if len(overdue) == 0 {
			continue
		}

		statements, err := w.Running(ctx)
		answered := now()
		wait.Sleep(ctx, tick) // the answer of a statement that has just ended is still on its way

		for _, r := range overdue {
			sighted := sightings{first: cmp.Or(seen[r].first, answered), last: answered}
			switch {
			case r.socket.waiting.Load() != int64(r.since): // it has been answered
			case err == nil && w.mayBeRunning(r, statements, sighted):
				seen[r] = sighted
			case err == nil && !seen[r].missed: // a busy machine may be slow to deliver the answer, so ask again
				seen[r] = sightings{first: seen[r].first, last: seen[r].last, missed: true}
			case err == nil, now()-cmp.Or(seen[r].last, r.since) >= w.Limit:
				r.socket.giveUp()
			}
		}
	}
}

// isOverdue reports whether to ask about r now. The longer a statement has run, the less often the server is asked.
func (w Watch) isOverdue(r request, seenRunning moment) bool {
	if seenRunning == 0 {
		return now()-r.since >= w.Ask
	}
	return now()-seenRunning >= min(seenRunning-r.since, w.Limit)
}

// mayBeRunning reports whether one of the statements can be that of r: it began after r was sent, and before the first
// sighting. So later statements of a busy program do not keep a dead socket open.
func (w Watch) mayBeRunning(r request, statements Statements, seen sightings) bool {
	youngest := max(seen.last-statements.Delay-seen.first, 0) + Settle/2
	oldest := seen.last - moment(r.socket.asked.Load()) + Settle
	return slices.ContainsFunc(statements.Ages, func(age time.Duration) bool { return w.AnyAge || age >= youngest && age <= oldest })
}

// requests returns the current waits, except those of handshakes, which have their own limit.
func (s *Set) requests() (waiting []request) {
	for _, c := range s.all() {
		if since := c.waiting.Load(); since != 0 && c.limit.Load() == 0 {
			waiting = append(waiting, request{socket: c, since: moment(since)})
		}
	}
	return waiting
}
