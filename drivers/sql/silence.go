package idemsql

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/wait"
)

// A silent request has one of two causes. Either its connection is dead, and must be replaced soon. Or the server is
// slow, or waits for a lock or a standby, and a new connection would only make that worse. Time cannot tell them apart,
// so the store asks the server, on another connection, which of its statements it is working on.

var (
	errSilent = errors.New("the connection went silent, and the server is not working on its request")

	errUnreachable = errors.New("the server answers neither this request nor a new connection")
	errTooLong     = errors.New("the server has worked on a request for a minute: it may wait for a lock or a synchronous standby")
)

const (
	// The server is unreachable after checkTries questions in a row that it has not answered.
	checkTries = 3
	// roomPoll is how often a check looks whether the pool has a connection for it.
	roomPoll = 5 * time.Millisecond
)

// suspects are the requests of a pool that are overdue or abandoned.
type suspects struct {
	mu       sync.Mutex
	requests []*pending
	checking bool
}

// suspect adds a request to the suspects, and starts a check unless one is running.
func (cs *connections) suspect(r *pending) {
	s := &cs.suspects
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.requests, r) {
		s.requests = append(s.requests, r)
	}
	if !s.checking {
		s.checking = true
		k := &check{connections: cs, limit: min(r.conn.limit, wait.Silence)}
		go k.run(context.WithoutCancel(r.conn.ctx)) // the hooks of the pool may need the values
	}
}

// open returns the suspects that still wait for their replies.
func (s *suspects) open() []*pending {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = slices.DeleteFunc(s.requests, (*pending).over)
	return slices.Clone(s.requests)
}

// endCheck reports whether no suspect is left. The next one then starts a new check.
func (s *suspects) endCheck() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = slices.DeleteFunc(s.requests, (*pending).over)
	s.checking = len(s.requests) > 0
	return !s.checking
}

// check asks the server about the suspects of a pool until none is left.
type check struct {
	*connections

	limit    time.Duration // that of the first suspect
	failures int           // questions in a row without an answer
	hasTurn  bool
	madeRoom bool // a request has lost its connection to the check, which keeps the turn so that no other one has to
}

func (k *check) run(ctx context.Context) {
	for {
		began := time.Now()
		if !k.hasTurn {
			k.turns.takeAtOnce()
		}
		if k.makeRoom() {
			k.round(ctx)
		}

		ended := k.suspects.endCheck()
		k.hasTurn = k.madeRoom && !ended
		if !k.hasTurn {
			k.turns.leave()
		}
		if ended {
			return
		}
		time.Sleep(time.Until(began.Add(k.limit / 10)))
	}
}

// round asks the server once, and acts on the answer.
func (k *check) round(ctx context.Context) {
	suspects := k.suspects.open()
	answer, err := k.ask(ctx, k.patience(suspects))
	_, refused := failure.State(err)
	switch {
	case err == nil:
		k.failures = 0
		k.judge(ctx, suspects, answer)
	case refused || k.dialect.kindOf(err) == failure.Unavailable: // for example, the server has no connection left
		k.failures = 0
	default:
		k.discardIdle(ctx)
		k.failures++
	}

	if k.failures >= checkTries {
		k.turns.fail(errUnreachable)
		for _, r := range suspects {
			r.conn.hangUp(errUnreachable, false)
		}
	}
	k.limitWaits(suspects)
}

// patience returns how long the server may take to answer. The first question may get an idle connection that is dead
// too, so it has little time if callers are waiting. The later ones have to open a connection.
func (k *check) patience(suspects []*pending) time.Duration {
	switch {
	case k.failures > 0:
		return wait.Backoff{First: wait.Silence, Longest: 2 * wait.Silence}.After(k.failures)
	case slices.ContainsFunc(suspects, (*pending).overdue):
		return min(k.limit, time.Second)
	}
	return k.limit / 2
}

// judge gives up the connections whose requests the server is not working on. It also stops statements that wait for a
// lock although their callers have left.
func (k *check) judge(ctx context.Context, suspects []*pending, answer activity) {
	var dead []*pending
	for _, r := range suspects {
		switch working, stoppable := answer.about(r); {
		case r.over():
		case !working:
			dead = append(dead, r)
		case stoppable && r.abandoned.Load():
			r.conn.hangUp(errAbandoned, true)
		}
	}

	if len(dead) > 0 {
		k.discardIdle(ctx) // first, so that the next tries get new connections
	}
	for _, r := range dead {
		if !r.over() {
			r.conn.hangUp(errSilent, false)
		}
	}
}

// limitWaits lets the callers return that have waited for too long. Their connections stay open.
func (k *check) limitWaits(suspects []*pending) {
	old := 0
	for _, r := range suspects {
		if r.over() || time.Since(r.since) < wait.Longest {
			continue
		}
		old++
		if !r.abandoned.Swap(true) {
			close(r.tooLong)
		}
	}
	if size := k.turns.size(); old > 0 && size > 0 && old >= size-1 {
		k.turns.fail(errTooLong)
	}
}

// makeRoom reports whether the check can go on to ask the server. If the pool has no connection for that, makeRoom
// takes one from a suspect.
func (k *check) makeRoom() bool {
	hidden := k.config.pgx && k.turns.size() == 0 && k.failures > 1 // a pgxpool behind database/sql may be exhausted
	if !hidden && k.awaitRoom(k.limit/10) {
		return true
	}

	suspects := k.suspects.open()
	candidates := slices.DeleteFunc(slices.Clone(suspects), func(r *pending) bool {
		return r.detached || r.kind == committing && !r.abandoned.Load() && time.Since(r.since) < 2*r.conn.limit
	})
	if len(candidates) == 0 {
		return slices.ContainsFunc(suspects, func(r *pending) bool { return r.detached })
	}

	victim := slices.MinFunc(candidates, func(a, b *pending) int { return cmp.Compare(a.worth(), b.worth()) })
	if b := victim.conn.ready.Load(); b != nil && b.native.detach != nil {
		victim.detached = true
		b.native.detach()
		victim.conn.endTurn()
	} else {
		victim.conn.hangUp(errSilent, false)
	}
	k.madeRoom = true
	k.awaitRoom(closeTime)
	return true
}

// worth orders requests by the harm of giving them up.
func (r *pending) worth() int {
	worth := [...]int{connecting: 0, opening: 0, beginning: 0, inSession: 2, alone: 4, committing: 6}[r.kind]
	if !r.abandoned.Load() {
		worth++
	}
	return worth
}

func (k *check) awaitRoom(limit time.Duration) bool {
	for end := time.Now().Add(limit); k.exhausted(); time.Sleep(roomPoll) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// activity is what the server was doing at some moment between two times.
type activity struct {
	from, to   time.Time
	statements []activeStatement
}

// ask asks the server what it is working on. A server that refuses to tell is taken to work on nothing.
func (k *check) ask(ctx context.Context, patience time.Duration) (a activity, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	c := k.newConn(ctx)
	c.unsuspected = true
	defer func() {
		if cause := recover(); cause != nil { // no caller could recover it
			err = errAbandoned
		}
		if c.abandoned != nil {
			c.hangUp(errSilent, false)
		}
		c.release()
	}()
	if err := c.connect(ctx); err != nil {
		return a, err
	}

	from := time.Now()
	var statements []activeStatement
	err = c.do(ctx, alone, func(ctx context.Context) (err error) {
		statements, err = k.dialect.sessions.active(ctx, c, k.config.table)
		return err
	})
	switch {
	case err == nil:
		return activity{from: from, to: time.Now(), statements: statements}, nil
	case c.abandoned == nil && !k.dialect.lost(err) && k.dialect.kindOf(err) != failure.Unavailable:
		return activity{}, nil
	}
	return activity{}, err
}

// about reports whether the server is working on r, and if so whether that may be stopped. A client does not know the
// session of its connection, least of all behind a pooler. So a statement is recognised by its age, and a doubt counts
// as working.
func (a activity) about(r *pending) (working, stoppable bool) {
	if r.kind.connects() {
		return false, false
	}
	const resolution = time.Second // of MySQL's ages
	slack := resolution + a.to.Sub(a.from)
	youngest, oldest := a.from.Sub(r.since)-slack, a.to.Sub(r.since)+slack

	stoppable = true
	for _, st := range a.statements {
		if st.age <= oldest && (st.age >= youngest || st.committed && st.age >= resolution) {
			working = true
			stoppable = stoppable && st.stoppable
		}
	}
	return working, working && stoppable
}
