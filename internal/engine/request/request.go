// Package request sends the requests of the engine to a store. It applies their time limits, and retries those that may be retried.
package request

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/traits"
	"github.com/idem-go/idem/internal/wait"
)

// Kind selects the limits of a request.
type Kind uint8

// The kinds of requests.
const (
	Claim         Kind = iota // the claim of a call, which the store recognises if it is sent again
	Read                      // it changes nothing
	Begin                     // a transaction, until its claim is granted
	Update                    // an outcome, a release or a renewal; the caller retries it for as long as the lease needs
	Once                      // it must not be sent again
	InTransaction             // it must not be sent again, nor go on in its transaction after its caller has returned
	Background                // no caller waits for it, and the next round sends it again
)

// retryLimits are the time limits and the retries for one kind of request.
type retryLimits struct {
	// fixedTimeout is the time limit of the only try, on every store. If it is 0, the first try may hang for [wait.ReplyTimeoutIn], and
	// each further try for twice as long. That does not apply to a driver that limits its own requests.
	fixedTimeout time.Duration
	// hangRetryBudget is the total time for which a request that hangs is sent again.
	hangRetryBudget time.Duration
	// retries is how often the request is sent again after a lost reply or a conflict.
	retries int
	// waitAfterCancel means that Send waits for the request even after its context has ended.
	waitAfterCancel bool
	// leaseMayExpire means that a lease may expire while the request hangs.
	leaseMayExpire bool
}

// mayRepeat reports whether a request is sent again after the given number of failures, of which err is the last.
func (l *retryLimits) mayRepeat(failures int, err error) bool {
	return failures <= l.retries && (MayHaveArrived(err) || errors.Is(err, driver.ErrConflict))
}

var limitsByKind = [...]retryLimits{
	Claim:         {hangRetryBudget: wait.Longest, retries: 2},
	Read:          {hangRetryBudget: wait.Longest},
	Begin:         {hangRetryBudget: wait.Longest, waitAfterCancel: true},
	Update:        {leaseMayExpire: true},
	Once:          {fixedTimeout: wait.Longest},
	InTransaction: {fixedTimeout: wait.Longest, waitAfterCancel: true},
	Background:    {fixedTimeout: BackgroundLimit},
}

// BackgroundLimit is the limit of a request of the kind [Background].
const BackgroundLimit = 2 * wait.ReplyTimeout

// Backoff gives the pauses between the tries of a request while its caller waits.
var Backoff = wait.Backoff{First: 10 * time.Millisecond, Longest: time.Second}

// errNoReply is the error of a try that has reached its time limit. The request may still take effect.
var errNoReply = errors.New("the store did not respond")

// Store is what [Send] needs to know about a driver. It may be used concurrently.
type Store struct {
	traits       traits.Traits
	obeysContext bool
	probe        deadConnProbe
}

// NewStore describes d. base is d without its wrappers.
func NewStore(d, base driver.Driver) *Store {
	s := &Store{traits: traits.Of(d), obeysContext: d.Capabilities().ObeysContext}
	s.probe.inspector, _ = driver.As[driver.Inspector](base)
	return s
}

// Send calls send with p, within the limits of the kind. It returns soon after ctx has ended, even if send keeps blocking,
// unless the kind awaits it. Before each further try, it calls retrying with the last error. retrying may be nil.
//
// s is nil if the driver replies at once, and may be nil for a kind with a fixed limit.
func Send[P, R any](
	ctx context.Context, s *Store, kind Kind, send func(context.Context, P) (R, error), p P, retrying func(error),
) (R, error) {
	l := &limitsByKind[kind]
	if l.fixedTimeout > 0 {
		limited, cancel := context.WithTimeout(ctx, l.fixedTimeout)
		defer cancel()
		return sendOrAbandonOnCancel(limited, l.waitAfterCancel, send, p)
	}

	if s == nil {
		return sendWithoutTimeout(ctx, l, send, p, retrying)
	}

	began, limit, failures := time.Now(), wait.ReplyTimeoutIn(ctx), 0
	for try := 1; ; try++ {
		res, err := sendOnce(ctx, s, l, limit, send, p)
		if err == nil {
			return res, nil
		}

		silent := errors.Is(err, errNoReply)
		if !silent {
			failures++
		}
		again := silent || l.mayRepeat(failures, err)
		if !again || time.Since(began) >= l.hangRetryBudget || !wait.Sleep(ctx, Backoff.Jittered(try)) {
			if silent {
				err = fmt.Errorf("%w within %v; it may be slow or unreachable, or the client's connection pool may be exhausted",
					err, time.Since(began).Round(time.Second))
			}
			return res, err
		}

		if retrying != nil {
			retrying(err)
		}
		limit = min(2*limit, max(l.hangRetryBudget-time.Since(began), time.Second))
	}
}

// sendWithoutTimeout is Send for a driver that replies at once. It sets no timeout, because reading the clock and the context would
// take a tenth of the time of that driver's call.
func sendWithoutTimeout[P, R any](
	ctx context.Context, l *retryLimits, send func(context.Context, P) (R, error), p P, retrying func(error),
) (R, error) {
	for try := 1; ; try++ {
		res, err := send(ctx, p)
		if err == nil || !l.mayRepeat(try, err) || !wait.Sleep(ctx, Backoff.Jittered(try)) {
			return res, err
		}
		if retrying != nil {
			retrying(err)
		}
	}
}

// sendOnce sends one try, which may wait for a reply for the duration limit.
func sendOnce[P, R any](
	ctx context.Context, s *Store, l *retryLimits, limit time.Duration, send func(context.Context, P) (R, error), p P,
) (R, error) {
	if s.traits.LimitsRequests {
		return sendOrAbandonOnCancel(wait.WithReplyTimeout(ctx, limit), l.waitAfterCancel || s.obeysContext, send, p)
	}

	limited, cancel := s.withTryTimeout(ctx, limit)
	defer cancel()
	res, err := sendOrAbandonOnCancel(limited, l.waitAfterCancel || s.obeysContext, send, p)
	if s.traits.SharesConnections && !HasEnded(limited) && isDeadlineOfOtherRequest(err) {
		return res, errNoReply
	}
	if err == nil || IsFinal(err) || HasEnded(ctx) || !HasEnded(limited) && !isNetworkTimeout(err) {
		return res, err
	}

	silent := HasEnded(limited)
	s.probe.run(ctx, l.leaseMayExpire)
	if silent { // the caller's context has not ended, so do not return a context error
		return res, errNoReply
	}
	return res, err
}

// withTryTimeout returns a context that is cancelled after limit. Unless the client needs an exact deadline to close a hanging
// connection, the context's deadline is later than that, because MongoDB's client would make the server stop the request at the
// deadline.
func (s *Store) withTryTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if s.traits.NeedsDeadline {
		return context.WithTimeout(ctx, limit)
	}
	limited, cancel := context.WithTimeout(ctx, limit+wait.Longest/2)
	timer := time.AfterFunc(limit, cancel)
	return limited, func() {
		timer.Stop()
		cancel()
	}
}

// sendOrAbandonOnCancel calls send. Unless await is true, it returns soon after ctx has ended.
func sendOrAbandonOnCancel[P, R any](ctx context.Context, await bool, send func(context.Context, P) (R, error), p P) (R, error) {
	if await {
		return send(ctx, p)
	}
	return callInGoroutine(ctx, send, p)
}

// callInGoroutine calls send, and returns soon after ctx has ended. It is a separate function, so that p escapes to the heap only
// here.
func callInGoroutine[P, R any](ctx context.Context, send func(context.Context, P) (R, error), p P) (R, error) {
	return wait.Request(ctx, func() (R, error) { return send(ctx, p) })
}

// IsFinal reports whether the store would return the same error if the request was repeated.
func IsFinal(err error) bool {
	final := []error{driver.ErrLost, driver.ErrInvalid, driver.ErrCorrupt, driver.ErrNewerFormat, driver.ErrNested, driver.ErrTooLarge}
	return slices.ContainsFunc(final, func(target error) bool { return errors.Is(err, target) })
}

// MayHaveArrived reports whether a request may have changed the store although it has failed with err.
func MayHaveArrived(err error) bool {
	return errors.Is(err, driver.ErrUnknown) || !IsFinal(err) && !errors.Is(err, driver.ErrBusy) && !errors.Is(err, driver.ErrConflict)
}

// HasEnded reports whether ctx has ended or its deadline has passed. A socket with the same deadline may fail just before ctx.Err
// is set.
func HasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// isDeadlineOfOtherRequest reports whether a request whose context has not ended has failed with the deadline of another request on
// the same connection, which may have been a probe. It excludes network timeouts, which wrap the same error.
func isDeadlineOfOtherRequest(err error) bool {
	if !errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	_, ofNetwork := errs.As[*net.OpError](err)
	return !ofNetwork
}

// isNetworkTimeout reports whether err is the timeout of a network operation other than a dial, which means that a time limit of
// the store's client has ended the request.
func isNetworkTimeout(err error) bool {
	network, ok := errs.As[*net.OpError](err)
	return ok && network.Timeout() && network.Op != "dial"
}
