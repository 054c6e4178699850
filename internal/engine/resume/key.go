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
	maxConcurrentRuns = 8 // how many functions run at the same time

	// A function may be the reason why its process has died. So if the process has died in attempt minAttemptToRunAlone or later,
	// the function runs alone. If the process has died in attempt maxAttempts or later, the function does not run
	// again.
	minAttemptToRunAlone = 2
	maxAttempts          = 10

	// Each key that this process cannot run is reported once per incompatibleReportInterval. In one interval, at most
	// maxIncompatibleReports keys of a function are reported.
	incompatibleReportInterval = 2 * time.Minute
	maxIncompatibleReports     = 1000
)

// ErrHanging says that a key is due, and that no function has returned for a long time.
var ErrHanging = errors.New("cannot resume more calls because no resumed function has returned for a whole lease period; " +
	"add timeouts to the requests that those functions make")

var (
	errTooManyCrashes = errors.New("the call was attempted at least 10 times, and the process crashed during the last attempt")
	errMaxAgeExceeded = errors.New("the function did not finish within 24 hours")
	errNewerFormat    = errors.New("the call's record was written by a newer version of idem")
)

// updateResult is the result of a [keyUpdate].
type updateResult struct {
	keyID   string
	handled bool // the update has succeeded, so the key is no longer due
	err     error
}

// keyUpdate is a request that postpones a key or gives it up. It returns false if another process was faster, or has locked the
// key.
type keyUpdate func(context.Context) (handled bool, err error)

// handleDueKey runs the function for a key, postpones the key if its next attempt is not due yet, or gives it up. It does so in a
// goroutine, because the record may be locked. It returns false if it skips the key, and then sends nothing to results.
func (s *dueKeyScanner) handleDueKey(ctx context.Context, k *driver.UnfinishedKey, results chan<- updateResult) bool {
	if s.isUpdating(k.Key) {
		return false
	}
	if k.Format > engine.RecordFormat {
		s.reportIncompatible(ctx, k, errNewerFormat)
		return false
	}

	died := k.Lapsed || k.State == driver.StateClaimed
	if reason := reasonToGiveUp(k, died); reason != nil && !s.function.Scheduled {
		return s.applyInBackground(ctx, k, s.newGiveUpUpdate(k, reason), results)
	}
	if left := backoffForKey(k, s.function) - k.Idle; left > 0 && !k.Resolved && !s.ignoreBackoff {
		return s.applyInBackground(ctx, k, s.newPostponeUpdate(k, left), results)
	}

	run, incompatible := s.function.Prepare(k)
	switch {
	// The driver reports no due times, so the scan cannot skip the key, and each round would read it again unless it is postponed.
	case incompatible != nil && k.DueAt.IsZero():
		return s.applyInBackground(ctx, k, s.newIncompatibleKeyUpdate(k, incompatible), results)
	case incompatible != nil:
		s.reportIncompatible(ctx, k, incompatible)
		return false
	case died && k.Attempt >= minAttemptToRunAlone:
		if !s.acquireSlots(ctx, maxConcurrentRuns, s.function.Lease) { // no other function can begin while it waits
			return s.applyInBackground(ctx, k, s.newPostponeUpdate(k, s.function.Lease), results)
		}
		s.startRun(ctx, k, run, maxConcurrentRuns, results)
	case s.acquireOneSlot(ctx):
		s.startRun(ctx, k, run, 1, results)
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
		return errTooManyCrashes
	case k.Age > MaxAge:
		return errMaxAgeExceeded
	}
	return nil
}

// startRun runs the function of a key in a goroutine, and then releases its slots.
func (s *dueKeyScanner) startRun(ctx context.Context, k *driver.UnfinishedKey, run func(context.Context), slots int, results chan<- updateResult) {
	done := s.function.Track()
	s.markUpdating(k.Key)
	s.running.Go(func() {
		defer done()
		defer s.releaseSlots(slots)
		if s.applyUpdate(ctx, k, s.newPostponeUpdate(k, s.function.Lease), results) { // keeps other processes away until the function has claimed the key
			run(context.WithoutCancel(ctx)) // a function that has begun is not interrupted when ctx ends
		}
	})
}

// applyInBackground applies an update in a goroutine. It returns false if ctx ends before a request slot is free.
func (r *resumer) applyInBackground(ctx context.Context, k *driver.UnfinishedKey, update keyUpdate, results chan<- updateResult) bool {
	select {
	case r.requestSlots <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	r.markUpdating(k.Key)
	r.running.Go(func() {
		r.applyUpdate(ctx, k, update, results)
		<-r.requestSlots
	})
	return true
}

// applyUpdate applies an update, and sends its result to results.
func (r *resumer) applyUpdate(ctx context.Context, k *driver.UnfinishedKey, update keyUpdate, results chan<- updateResult) (handled bool) {
	handled, err := update(ctx)
	if err != nil {
		r.notePartialFailure(ctx, err)
	}

	r.mu.Lock()
	delete(r.keysBeingUpdated, k.Key)
	r.mu.Unlock()
	results <- updateResult{keyID: k.Key.ID, handled: handled, err: err}
	return handled
}

func (r *resumer) markUpdating(key driver.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keysBeingUpdated[key] = true
}

func (r *resumer) isUpdating(key driver.Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keysBeingUpdated[key]
}

// newPostponeUpdate returns the update that hides a key from [driver.Resumer.Unfinished] for the duration d.
func (r *resumer) newPostponeUpdate(k *driver.UnfinishedKey, d time.Duration) keyUpdate {
	return func(ctx context.Context) (bool, error) {
		p := driver.PostponeParams{Key: k.Key, Fence: k.Fence, For: d, Format: engine.RecordFormat}
		res, err := request.Send(ctx, nil, request.Background, r.store.Postpone, p, nil)
		return res.Postponed, err
	}
}

// newGiveUpUpdate returns the update that makes the outcome of a key unknown.
func (s *dueKeyScanner) newGiveUpUpdate(k *driver.UnfinishedKey, reason error) keyUpdate {
	return func(ctx context.Context) (bool, error) {
		if err := s.function.GiveUp(ctx, k, reason); err != nil { // the record may be damaged
			return s.newIncompatibleKeyUpdate(k, err)(ctx)
		}
		return true, nil
	}
}

// newIncompatibleKeyUpdate returns the update that postpones and reports a key which this process cannot run.
func (s *dueKeyScanner) newIncompatibleKeyUpdate(k *driver.UnfinishedKey, reason error) keyUpdate {
	return func(ctx context.Context) (bool, error) {
		postponed, err := s.newPostponeUpdate(k, incompatibleReportInterval)(ctx)
		if postponed {
			s.function.Incompatible(ctx, k, reason)
		}
		return postponed, err
	}
}

// reportIncompatible reports a key that this process cannot run, at a limited rate. The key stays due for other processes.
func (s *dueKeyScanner) reportIncompatible(ctx context.Context, k *driver.UnfinishedKey, reason error) {
	if time.Since(s.reportsClearedAt) >= incompatibleReportInterval {
		s.reportedIncompatible = make(map[string]bool)
		s.reportsClearedAt = time.Now()
	}
	if !s.reportedIncompatible[k.Key.ID] && len(s.reportedIncompatible) < maxIncompatibleReports {
		s.reportedIncompatible[k.Key.ID] = true
		s.function.Incompatible(ctx, k, reason)
	}
}

// acquireOneSlot acquires a slot. It returns false if ctx ends first.
func (s *dueKeyScanner) acquireOneSlot(ctx context.Context) bool {
	for !s.acquireSlots(ctx, 1, s.function.Lease) {
		if ctx.Err() != nil {
			return false
		}
		if time.Since(s.hangReportedAt) >= reportInterval {
			s.hangReportedAt = time.Now()
			s.reportError(ErrHanging)
		}
	}
	return true
}

// acquireSlots acquires n slots. It returns false if ctx ends first, or after the given time.
func (r *resumer) acquireSlots(ctx context.Context, n int, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for taken := range n {
		select {
		case r.runSlots <- struct{}{}:
		case <-ctx.Done():
			r.releaseSlots(taken)
			return false
		}
	}
	return true
}

func (r *resumer) releaseSlots(n int) {
	for range n {
		<-r.runSlots
	}
}
