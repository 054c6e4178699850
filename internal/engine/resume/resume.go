// Package resume finishes functions that a process has left unfinished. It finds their keys in the store and runs the
// functions again. The pause between attempts grows, up to a limit.
package resume

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/wait"
)

const (
	pollInterval    = time.Second // the average pause between two searches of the store
	maxPollInterval = time.Minute // the longest average pause while the store fails
	pageSize        = 50          // how many keys of a function are handled before those of the next function

	maxRuns       = 8         // how many functions run at the same time
	maxRetryPause = time.Hour // the longest pause between two attempts of a key

	// maxScheduledPause replaces maxRetryPause for a scheduled function. It limits how late a call runs after a long outage.
	maxScheduledPause = 10 * time.Minute

	// A function may be the reason why its process has died. So if the process has died in attempt aloneAfter or later,
	// the function runs alone. If the process has died in attempt maxAttempts or later, the function does not run
	// again.
	aloneAfter  = 2
	maxAttempts = 10

	// incompatiblePause is how long a key is postponed if this version of the program cannot run it. After the
	// pause, a process with a compatible version may pick up the key.
	incompatiblePause = 2 * time.Minute

	requestTimeout = 10 * time.Second
)

// MaxAge is how long after its first run a key is still resumed.
const MaxAge = 24 * time.Hour

// Function is a function whose unfinished keys are resumed.
type Function struct {
	Name  string        // the one that the program has given
	Scope string        // the scope of its keys
	Lease time.Duration // how long a lease lasts
	// ReconcileAfter is how long an outcome has to be unknown before a call reconciles it.
	ReconcileAfter time.Duration
	// Scheduled means that the calls of the function have no caller who could retry them. They are never given up.
	Scheduled bool
	// Prepare returns a function that runs the key again. It returns an error if this version of the program cannot do
	// that.
	Prepare func(k *driver.UnfinishedKey) (run func(context.Context), err error)
	// Track is called before a key is resumed, and done when its function has returned.
	Track func() (done func())
	// GiveUp makes the outcome of the key unknown.
	GiveUp func(ctx context.Context, k *driver.UnfinishedKey, reason error) error
	// Incompatible is called if this process cannot run the key. reason says why.
	Incompatible func(ctx context.Context, k *driver.UnfinishedKey, reason error)
}

var (
	errAttempts = errors.New("the process has died in the tenth attempt or later")
	errAge      = errors.New("the function has not finished within 24 hours")
	errNoSlot   = errors.New("no further call can be resumed, because those that are running have not returned for a whole lease: " +
		"give their requests a time limit")
)

// Run resumes unfinished keys until ctx ends. It returns when the functions that it has called have returned. Run
// calls functions() to learn what to resume, and reports store errors to failed().
func Run(ctx context.Context, store driver.Resumer, functions func() []Function, failed func(error)) {
	r := resumer{store: store, slots: make(chan struct{}, maxRuns)}
	defer r.running.Wait()
	if ctx.Value(oneRoundKey{}) != nil {
		r.withoutPauses = true
		if err := r.round(ctx, functions()); err != nil {
			failed(err)
		}
		return
	}

	polls := wait.Backoff{First: pollInterval, Longest: maxPollInterval}
	for failures := 0; wait.Sleep(ctx, polls.Jittered(failures+1)); {
		err := r.round(ctx, functions())
		switch {
		case err == nil:
			failures = 0
		case ctx.Err() == nil:
			failed(err)
			failures++
		}
	}
}

type oneRoundKey struct{}

// OneRound returns a context with which [Run] resumes each unfinished key at once, and returns. It is for package idemtest.
func OneRound(ctx context.Context) context.Context {
	return context.WithValue(ctx, oneRoundKey{}, true)
}

type resumer struct {
	store   driver.Resumer
	slots   chan struct{} // has one element for each running function, and is full if a function runs alone
	running sync.WaitGroup

	withoutPauses bool
}

// round resumes the unfinished keys of all functions. It handles one page of keys of each function in turn, until no
// function has more.
func (r *resumer) round(ctx context.Context, functions []Function) (errs error) {
	for more := true; more && errs == nil; {
		more = false
		for i := range functions {
			full, err := r.page(ctx, &functions[i])
			more, errs = more || full, errors.Join(errs, err)
		}
	}
	return errs
}

// page resumes up to pageSize keys of f, those that have waited longest. full reports whether there may be
// more keys.
func (r *resumer) page(ctx context.Context, f *Function) (full bool, err error) {
	res, err := request(ctx, func(ctx context.Context) (driver.UnfinishedResult, error) {
		return r.store.Unfinished(ctx, driver.UnfinishedParams{Scope: f.Scope, Limit: pageSize})
	})
	for i := range res.Keys {
		if err == nil {
			err = r.resume(ctx, f, &res.Keys[i])
		}
	}
	return len(res.Keys) == pageSize, err
}

// resume runs the function for a key in a goroutine. It postpones the key if the next attempt is not due yet, and
// does nothing if another process took the key first.
func (r *resumer) resume(ctx context.Context, f *Function, k *driver.UnfinishedKey) error {
	died := k.Lapsed || k.State == driver.StateClaimed
	if reason := reasonToGiveUp(k, died); reason != nil && !f.Scheduled {
		err := f.GiveUp(ctx, k, reason)
		if err == nil {
			return nil
		}
		return r.leaveToOthers(ctx, f, k, err) // continue with the other keys, even if this record is damaged
	}
	if left := pauseOf(k, f) - k.Idle; left > 0 && !k.Resolved && !r.withoutPauses {
		_, err := r.postpone(ctx, k, left)
		return err
	}
	run, incompatible := f.Prepare(k)
	if incompatible != nil {
		return r.leaveToOthers(ctx, f, k, incompatible)
	}
	slots := 1
	if died && k.Attempt >= aloneAfter {
		slots = maxRuns
	}
	if !r.take(ctx, slots, f.Lease) {
		_, err := r.postpone(ctx, k, f.Lease)
		if err == nil && slots == 1 && ctx.Err() == nil {
			return errNoSlot
		}
		return err
	}
	done := f.Track()
	postponed, err := r.postpone(ctx, k, f.Lease) // keeps other processes from resuming the key until the function has claimed it
	if !postponed {
		done()
		r.release(slots)
		return err
	}
	r.running.Go(func() {
		defer done()
		defer r.release(slots)
		run(context.WithoutCancel(ctx)) // a function that has begun is not interrupted when ctx ends
	})
	return nil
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

// leaveToOthers postpones a key that this process cannot run, so that other processes can try it, and calls
// f.Incompatible.
func (r *resumer) leaveToOthers(ctx context.Context, f *Function, k *driver.UnfinishedKey, reason error) error {
	postponed, err := r.postpone(ctx, k, incompatiblePause)
	if postponed {
		f.Incompatible(ctx, k, reason)
	}
	return err
}

// take acquires n slots, waiting for them if necessary. It returns false if ctx ends first. If n is greater than 1,
// take also returns false after the given timeout, because no other function can begin while it waits.
func (r *resumer) take(ctx context.Context, n int, patience time.Duration) bool {
	if n > 1 {
		limited, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		ctx = limited
	}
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

// postpone hides a key from [driver.Resumer.Unfinished] for the duration d. It returns false if another process has
// already postponed or claimed the key.
func (r *resumer) postpone(ctx context.Context, k *driver.UnfinishedKey, d time.Duration) (bool, error) {
	res, err := request(ctx, func(ctx context.Context) (driver.PostponeResult, error) {
		return r.store.Postpone(ctx, driver.PostponeParams{Key: k.Key, Fence: k.Fence, For: d, Format: engine.RecordFormat})
	})
	return res.Postponed, err
}

// request calls send and waits at most requestTimeout for the reply, even if send ignores its context.
func request[R any](ctx context.Context, send func(context.Context) (R, error)) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return wait.Request(ctx, func() (R, error) { return send(ctx) })
}

// pauseOf returns the pause after the last claim of a key. Asking in vain about an unknown outcome is not an attempt, so
// that pause also grows with the age of the key.
func pauseOf(k *driver.UnfinishedKey, f *Function) time.Duration {
	pause := retryPause(f.Lease, k.Attempt)
	switch {
	case f.Scheduled && k.Attempt == 0:
		return 0
	case f.Scheduled:
		return min(pause, maxScheduledPause)
	}
	if k.State == driver.StateUncertain {
		pause = max(pause, f.ReconcileAfter)
	}
	if k.State == driver.StateUncertain && !k.Lapsed {
		pause = max(pause, min((k.Age-k.Idle)/2, maxRetryPause))
	}
	return pause
}

// retryPause returns the pause after an attempt. It starts at half a lease, doubles with each attempt up to
// maxAttempts, and never exceeds an hour.
func retryPause(lease time.Duration, attempt int) time.Duration {
	return wait.Backoff{First: lease / 4, Longest: maxRetryPause}.After(min(attempt, maxAttempts) + 1)
}
