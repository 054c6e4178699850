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

// retryBudget says how long one call keeps trying.
type retryBudget struct {
	until    time.Time // zero: no other writer has blocked the call yet
	pauses   int       // how many pauses the call has made
	lost     int       // how many more connections may break
	readOnly int       // how many connections have led to a server that only reads
	unsure   bool      // a connection broke, so an earlier try may have changed something
}

func newRetryBudget() retryBudget { return retryBudget{lost: lostTries} }

// wait pauses after a try that failed because of other writers.
func (b *retryBudget) wait(ctx context.Context, cause error) error {
	d := b.nextPause()
	if b.until.IsZero() {
		b.until = time.Now().Add(BusyWait)
	}
	if time.Now().Add(d).After(b.until) {
		return fmt.Errorf("%w for %v: %w", driver.ErrBusy, BusyWait, cause)
	}
	if !wait.Sleep(ctx, d) {
		return fmt.Errorf("%w: %w: %w", driver.ErrBusy, ctx.Err(), cause)
	}
	return nil
}

// reconnect reports whether to try again after a connection broke. idle is the number of idle connections in the pool.
func (b *retryBudget) reconnect(ctx context.Context, idle int) bool {
	if b.lost == 0 || ctx.Err() != nil {
		return false
	}
	if !b.unsure {
		b.lost += idle
	}
	b.lost--
	b.unsure = true
	return b.lost >= lostTries || wait.Sleep(ctx, b.nextPause())
}

func (b *retryBudget) nextPause() time.Duration {
	b.pauses++
	return backoff.Jittered(b.pauses)
}

// retry calls f again if it fails because of another writer, a broken connection or a read-only server.
func (s *Store) retry(ctx context.Context, b retryBudget, f func() error) error {
	for {
		err := f()
		if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = errors.Join(ctx.Err(), err) // servers report a cancelled statement with their own errors, not the context's
		}
		if err != nil && s.dialect.Lost(err) && b.reconnect(ctx, max(s.stats().Idle, s.second.db.Stats().Idle)) {
			continue
		}
		if _, ok := errs.As[sqlconn.ReadOnlyError](err); ok && b.readOnly < readOnlyTries && ctx.Err() == nil {
			b.readOnly++
			continue
		}
		if err != nil && s.is(err, failure.Refused) {
			if err = b.wait(ctx, err); err == nil {
				continue
			}
		}
		if b.unsure && (s.is(err, failure.Full) || errors.Is(err, driver.ErrBusy)) {
			err = fmt.Errorf("%w: %w", driver.ErrUnknown, err) // the last try has changed nothing, but an earlier one may have
		}
		return err
	}
}

// reading runs the read f with [Store.retry].
func (s *Store) reading(ctx context.Context, f func() error) error {
	return s.retry(ctx, newRetryBudget(), f)
}

// writing waits until the call may write, and then runs f with [Store.retry].
func (s *Store) writing(ctx context.Context, b retryBudget, f func() error) error {
	if err := s.lockWriter(ctx); err != nil {
		return err
	}
	defer s.unlockWriter()
	return s.retry(ctx, b, f)
}

// change validates the parameters and runs f, which changes a record outside of any other transaction.
func change[P interface{ Validate() error }, R any](
	ctx context.Context, s *Store, what string, p P, b retryBudget, f func() (R, error),
) (R, error) {
	var none, res R
	if err := p.Validate(); err != nil {
		return none, err
	}
	if err := s.refuseNested(ctx); err != nil {
		return none, err
	}
	err := s.writing(ctx, b, func() (err error) {
		res, err = f()
		return err
	})
	if err != nil {
		return none, s.failed(what, err)
	}
	return res, nil
}
