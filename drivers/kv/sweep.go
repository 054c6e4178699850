package idemkv

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/record"
)

const (
	sweepPause = time.Minute // between the beginnings of two sweeps
	sweepTime  = time.Minute // how long a sweep may take
)

// sweeper is the state of the sweeps of one [Store].
type sweeper struct {
	mu      sync.Mutex
	last    record.Time // when the last sweep began, or the store was created
	running bool
	failure error // of the last sweep

	patrolled map[string]string // for each folder, the key after which the next patrol continues
}

// sweepIfDue starts a sweep in the background, unless one is running or has begun a short time ago.
func (s *Store) sweepIfDue() {
	now := s.now()
	w := &s.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()

	w.last = min(w.last, now.Now) // the clock may have been set back
	if w.running || !now.Reached(w.last.Add(span(sweepPause))) {
		return
	}
	w.last = now.Now
	w.running = true

	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), sweepTime)
		defer cancel()
		err := s.sweep(ctx)
		if ctx.Err() != nil {
			err = nil // the next sweep continues, and Verify notices if sweeps fall behind
		}

		w.mu.Lock()
		defer w.mu.Unlock()
		w.running = false
		w.failure = err
	}()
}

// sweep does what [Store.Purge] does, without a limit.
func (s *Store) sweep(ctx context.Context) error {
	if err := s.patrol(ctx); err != nil {
		return err
	}

	for keys, err := range s.backend.pages(ctx, dueBy(expiryFolder, "", s.now().Now)) {
		if err != nil {
			return err
		}
		// Other processes may be sweeping the same page. In another order, they share the work instead of repeating it.
		rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		for group := range slices.Chunk(keys, 4*atOnce) {
			if _, err := visitTogether(ctx, group, s.visitExpiry); err != nil {
				return err
			}
		}
	}
	return nil
}
