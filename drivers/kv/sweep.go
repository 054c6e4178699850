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

	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

const (
	sweepInterval = time.Minute // from the start of one sweep to the start of the next
	sweepTimeout  = time.Minute // how long a sweep may take
)

// sweeper holds the state of a [Store]'s background sweeps.
type sweeper struct {
	log *traits.Log

	mu        sync.Mutex
	lastStart record.Time // when the last sweep started, or the store was created
	running   bool
	lastErr   error // from the last sweep

	scrubCursors map[string]string // for each folder, the key after which scrubNextKeys continues
}

// sweepIfDue starts a background sweep, unless one is running or started less than sweepInterval
// ago.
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

// sweepInBackground runs one sweep and records its result. Some clients panic if they're used after
// being closed, and no caller could recover from that in this goroutine, so a panic is recorded as
// a failure.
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

// recordResult saves a sweep's result. It logs a failure only if the previous sweep failed too,
// because a single failure is normal when a program closes its backend. Sweeps are a minute apart,
// so this can't flood the log.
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
		// Other processes may be sweeping the same page. With a random order, they share the work
		// instead of repeating it.
		rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		for group := range slices.Chunk(keys, 4*maxConcurrentVisits) {
			if _, err := visitConcurrently(ctx, group, s.purgeByExpiryEntry); err != nil {
				return err
			}
		}
	}
	return nil
}
