package idemkv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/record"
	"github.com/idem-go/idem/internal/traits"
)

const (
	sweepInterval = time.Minute // between the beginnings of two sweeps
	sweepTimeout  = time.Minute // how long a sweep may take
)

// sweeper is the state of the sweeps of one [Store].
type sweeper struct {
	log *traits.Log

	mu        sync.Mutex
	lastStart record.Time // when the last sweep began, or the store was created
	running   bool
	lastErr   error // the error of the last sweep

	scrubCursors map[string]string // for each folder, the key after which scrubNextKeys continues
}

// sweepIfDue starts a sweep in the background, unless one is running or has begun a short time ago.
func (s *Store) sweepIfDue() {
	now := s.now()
	w := &s.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()

	w.lastStart = min(w.lastStart, now.Now) // the clock may have been set back
	if w.running || !now.Reached(w.lastStart.Add(toClockSpan(sweepInterval))) {
		return
	}
	w.lastStart = now.Now
	w.running = true
	go s.sweepInBackground()
}

// sweepInBackground runs one sweep, and records its result. A panic is recorded as a failure, because no caller could recover it in
// this goroutine. Some clients panic if they are used after they were closed.
func (s *Store) sweepInBackground() {
	ctx, cancel := context.WithTimeout(context.Background(), sweepTimeout)
	defer cancel()

	err := errors.New("backend called runtime.Goexit instead of returning")
	defer func() {
		if panicked := recover(); panicked != nil {
			err = fmt.Errorf("backend panicked: %v", panicked)
		}
		s.sweeper.recordResult(err)
	}()

	err = s.sweep(ctx)
	if ctx.Err() != nil {
		err = nil // the next sweep continues, and Verify notices if sweeps fall behind
	}
}

// recordResult records the result of a sweep. It logs a failure only if the previous sweep has failed too, because a single failure
// is normal when a program closes its backend. Sweeps are a minute apart, so the log cannot flood.
func (w *sweeper) recordResult(err error) {
	w.mu.Lock()
	repeated := err != nil && w.lastErr != nil
	w.running = false
	w.lastErr = err
	w.mu.Unlock()

	if repeated {
		w.log.Logger().Warn("idemkv: deleting expired records keeps failing", slog.Any("error", err), slog.String("hint", "check the backend"))
	}
}

// sweep does what [Store.Purge] does, without a limit.
func (s *Store) sweep(ctx context.Context) error {
	if err := s.scrubNextKeys(ctx); err != nil {
		return err
	}

	for keys, err := range s.backend.scanRange(ctx, rangeDueBy(expiryFolder, "", s.now().Now)) {
		if err != nil {
			return err
		}
		// Other processes may be sweeping the same page. With a random order, they share the work instead of repeating it.
		rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] }) //nolint:gosec // nobody gains by knowing the order
		for group := range slices.Chunk(keys, 4*maxConcurrentVisits) {
			if _, err := visitConcurrently(ctx, group, s.purgeByExpiryEntry); err != nil {
				return err
			}
		}
	}
	return nil
}
