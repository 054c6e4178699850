package resume

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/engine/request"
)

const (
	maxRuns = 8 // how many functions run at the same time

	// A function may be the reason why its process has died. So if the process has died in attempt aloneAfter or later,
	// the function runs alone. If the process has died in attempt maxAttempts or later, the function does not run
	// again.
	aloneAfter  = 2
	maxAttempts = 10

	// A key that this process cannot run is reported once in incompatiblePause, and so are up to maxIncompatible keys of a
	// function.
	incompatiblePause = 2 * time.Minute
	maxIncompatible   = 1000
)

// ErrHanging says that a key is due, and that no function has returned for a long time.
var ErrHanging = errors.New("no further call can be resumed, because those that are running have not returned for a whole lease: " +
	"give their requests a time limit")

var (
	errAttempts = errors.New("the process has died in the tenth attempt or later")
	errAge      = errors.New("the function has not finished within 24 hours")
	errNewer    = errors.New("its record has the format of a later version of idem")
)

// answer is the result of a request about a key.
type answer struct {
	id      string
	handled bool // this process has made the key not due any more
	err     error
}

// change is a request about a key. It returns false if another process was faster, or has locked the key.
type change func(context.Context) (handled bool, err error)

// resume runs the function for a key, postpones the key if its next attempt is not due yet, or gives it up. It does so in a
// goroutine, because the record may be locked. It returns false if it leaves the key alone, and so sends no answer.
func (s *search) resume(ctx context.Context, k *driver.UnfinishedKey, answers chan<- answer) bool {
	if s.isUnanswered(k.Key) {
		return false
	}
	if k.Format > engine.RecordFormat {
		s.reportIncompatible(ctx, k, errNewer)
		return false
	}

	died := k.Lapsed || k.State == driver.StateClaimed
	if reason := reasonToGiveUp(k, died); reason != nil && !s.f.Scheduled {
		return s.send(ctx, k, s.giveUp(k, reason), answers)
	}
	if left := pauseOf(k, s.f) - k.Idle; left > 0 && !k.Resolved && !s.withoutPauses {
		return s.send(ctx, k, s.postpone(k, left), answers)
	}

	run, incompatible := s.f.Prepare(k)
	switch {
	case incompatible != nil && k.DueAt.IsZero(): // with this driver, each round would read the key again
		return s.send(ctx, k, s.hide(k, incompatible), answers)
	case incompatible != nil:
		s.reportIncompatible(ctx, k, incompatible)
		return false
	case died && k.Attempt >= aloneAfter:
		if !s.take(ctx, maxRuns, s.f.Lease) { // no other function can begin while it waits
			return s.send(ctx, k, s.postpone(k, s.f.Lease), answers)
		}
		s.start(ctx, k, run, maxRuns, answers)
	case s.takeOne(ctx):
		s.start(ctx, k, run, 1, answers)
	default:
		return false
	}
	return true
}

func reasonToGiveUp(k *driver.UnfinishedKey, died bool) error {
	switch {
	case k.Resolved:
		return nil
	case died && k.Attempt >= maxAttempts:
		return errAttempts
	case k.Age > MaxAge:
		return errAge
	}
	return nil
}

// start runs the function of a key in a goroutine, and then releases its slots.
func (s *search) start(ctx context.Context, k *driver.UnfinishedKey, run func(context.Context), slots int, answers chan<- answer) {
	done := s.f.Track()
	s.setUnanswered(k.Key)
	s.running.Go(func() {
		defer done()
		defer s.release(slots)
		if s.apply(ctx, k, s.postpone(k, s.f.Lease), answers) { // keeps other processes away until the function has claimed the key
			run(context.WithoutCancel(ctx)) // a function that has begun is not interrupted when ctx ends
		}
	})
}

// send changes a key in a goroutine. It returns false if ctx ends before there is room for the request.
func (r *resumer) send(ctx context.Context, k *driver.UnfinishedKey, c change, answers chan<- answer) bool {
	select {
	case r.requests <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	r.setUnanswered(k.Key)
	r.running.Go(func() {
		r.apply(ctx, k, c, answers)
		<-r.requests
	})
	return true
}

// apply changes a key, and sends the answer.
func (r *resumer) apply(ctx context.Context, k *driver.UnfinishedKey, c change, answers chan<- answer) (handled bool) {
	handled, err := c(ctx)
	if err != nil {
		r.problem(ctx, err)
	}

	r.mu.Lock()
	delete(r.unanswered, k.Key)
	r.mu.Unlock()
	answers <- answer{id: k.Key.ID, handled: handled, err: err}
	return handled
}

func (r *resumer) setUnanswered(key driver.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unanswered[key] = true
}

func (r *resumer) isUnanswered(key driver.Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unanswered[key]
}

// postpone returns the change that hides a key from [driver.Resumer.Unfinished] for the duration d.
func (r *resumer) postpone(k *driver.UnfinishedKey, d time.Duration) change {
	return func(ctx context.Context) (bool, error) {
		p := driver.PostponeParams{Key: k.Key, Fence: k.Fence, For: d, Format: engine.RecordFormat}
		res, err := request.Send(ctx, nil, request.Background, r.store.Postpone, p, nil)
		return res.Postponed, err
	}
}

// giveUp returns the change that makes the outcome of a key unknown.
func (s *search) giveUp(k *driver.UnfinishedKey, reason error) change {
	return func(ctx context.Context) (bool, error) {
		if err := s.f.GiveUp(ctx, k, reason); err != nil { // the record may be damaged
			return s.hide(k, err)(ctx)
		}
		return true, nil
	}
}

// hide returns the change that postpones a key which this process cannot run, and reports it.
func (s *search) hide(k *driver.UnfinishedKey, reason error) change {
	return func(ctx context.Context) (bool, error) {
		postponed, err := s.postpone(k, incompatiblePause)(ctx)
		if postponed {
			s.f.Incompatible(ctx, k, reason)
		}
		return postponed, err
	}
}

// reportIncompatible reports a key that stays due for other processes.
func (s *search) reportIncompatible(ctx context.Context, k *driver.UnfinishedKey, reason error) {
	if time.Since(s.reportedAt) >= incompatiblePause {
		s.reported = make(map[string]bool)
		s.reportedAt = time.Now()
	}
	if !s.reported[k.Key.ID] && len(s.reported) < maxIncompatible {
		s.reported[k.Key.ID] = true
		s.f.Incompatible(ctx, k, reason)
	}
}

// takeOne acquires a slot. It returns false if ctx ends first.
func (s *search) takeOne(ctx context.Context) bool {
	for !s.take(ctx, 1, s.f.Lease) {
		if ctx.Err() != nil {
			return false
		}
		if time.Since(s.hangingAt) >= reportInterval {
			s.hangingAt = time.Now()
			s.failed(ErrHanging)
		}
	}
	return true
}

// take acquires n slots. It returns false if ctx ends first, or after the given time.
func (r *resumer) take(ctx context.Context, n int, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for taken := range n {
		select {
		case r.slots <- struct{}{}:
		case <-ctx.Done():
			r.release(taken)
			return false
		}
	}
	return true
}

func (r *resumer) release(n int) {
	for range n {
		<-r.slots
	}
}
