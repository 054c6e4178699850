package idemsql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/wait"
)

// BusyWait is how long a call keeps trying while other writers block it. After that, or when its context ends, the call
// returns [driver.ErrBusy], and has changed nothing. It can take longer: a single statement may also wait for a lock,
// and on SQLite a call first waits for up to a minute until no other call of the same Store is writing.
const BusyWait = 10 * time.Second

// backoff gives the pauses between tries.
var backoff = wait.Backoff{First: 750 * time.Microsecond, Longest: 40 * time.Millisecond}

// lostTries is how many times a request is sent again after its connection broke. If the server is down, the caller
// should get the error soon. Each idle connection adds a try, because whatever broke one may have broken them all.
const lostTries = 3

// readOnlyTries is how many times a request is sent again on a new connection, because the server only reads.
const readOnlyTries = 2

// patience says how long one call keeps trying.
type patience struct {
	until    time.Time // zero: no other writer has blocked the call yet
	pauses   int       // how many pauses the call has made
	lost     int       // how many more connections may break
	readOnly int       // how many connections have led to a server that only reads
	unsure   bool      // a connection broke, so an earlier try may have changed something
}

func newPatience() patience { return patience{lost: lostTries} }

// wait pauses after a try that failed because of other writers.
func (p *patience) wait(ctx context.Context, cause error) error {
	d := p.nextPause()
	if p.until.IsZero() {
		p.until = time.Now().Add(BusyWait)
	}
	if time.Now().Add(d).After(p.until) {
		return fmt.Errorf("%w for %v: %w", driver.ErrBusy, BusyWait, cause)
	}
	if !wait.Sleep(ctx, d) {
		return fmt.Errorf("%w: %w: %w", driver.ErrBusy, ctx.Err(), cause)
	}
	return nil
}

// reconnect reports whether to try again after a connection broke. idle is the number of idle connections in the pool.
func (p *patience) reconnect(ctx context.Context, idle int) bool {
	if p.lost == 0 || ctx.Err() != nil {
		return false
	}
	if !p.unsure {
		p.lost += idle
	}
	p.lost--
	p.unsure = true
	return p.lost >= lostTries || wait.Sleep(ctx, p.nextPause())
}

func (p *patience) nextPause() time.Duration {
	p.pauses++
	return backoff.Jittered(p.pauses)
}

// retry calls f again if it fails because of another writer, a broken connection or a read-only server.
func (s *Store) retry(ctx context.Context, p patience, f func() error) error {
	for {
		err := f()
		if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = errors.Join(ctx.Err(), err) // servers report a cancelled statement with their own errors, not the context's
		}
		if err != nil && s.lost(err) && p.reconnect(ctx, max(s.stats().Idle, s.second.db.Stats().Idle)) {
			continue
		}
		if _, ok := errs.As[sqlconn.ReadOnlyError](err); ok && p.readOnly < readOnlyTries && ctx.Err() == nil {
			p.readOnly++
			continue
		}
		if err != nil && s.is(err, failure.Refused) {
			if err = p.wait(ctx, err); err == nil {
				continue
			}
		}
		if p.unsure && (s.is(err, failure.Full) || errors.Is(err, driver.ErrBusy)) {
			err = fmt.Errorf("%w: %w", driver.ErrUnknown, err) // the last try has changed nothing, but an earlier one may have
		}
		return err
	}
}

// reading runs the read f with [Store.retry].
func (s *Store) reading(ctx context.Context, f func() error) error {
	return s.retry(ctx, newPatience(), f)
}

// writing waits until the call may write, and then runs f with [Store.retry].
func (s *Store) writing(ctx context.Context, p patience, f func() error) error {
	if err := s.enter(ctx); err != nil {
		return err
	}
	defer s.leave()
	return s.retry(ctx, p, f)
}

// writerWait is how long a call waits for the other writers of this store.
const writerWait = time.Minute

var errWriters = errors.New("idemsql: other calls of this store are writing")

// enter waits until no other call of this store writes, if the database allows only one writer at a time. Waiting calls
// hold no connection, and continue in the order in which they arrived. SQLite's own lock would not respect that order.
func (s *Store) enter(ctx context.Context) error {
	if s.tryEnter() {
		return nil
	}
	t := time.NewTimer(writerWait)
	defer t.Stop()
	select {
	case s.writers <- struct{}{}:
		return nil
	case <-t.C:
		return fmt.Errorf("%w for %v: %w", driver.ErrBusy, writerWait, errWriters)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w: %w", driver.ErrBusy, ctx.Err(), errWriters)
	}
}

func (s *Store) tryEnter() bool {
	if s.writers == nil {
		return true
	}
	select {
	case s.writers <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s *Store) leave() {
	if s.writers != nil {
		<-s.writers
	}
}
