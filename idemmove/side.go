package idemmove

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/engine"
)

const (
	// A write may take almost as long as the lock's lease, and a run waits that long for one that was killed.
	lockLease   = 20 * time.Second
	lockRenewal = 2 * time.Second
	// A long read of one store lets the other's lease expire. The run can renew it for as long as its record remains.
	lockRetention = 7 * 24 * time.Hour

	maxConflictRetries = 3
)

// side is one of the two stores.
type side struct {
	driver.Mover

	store driver.Driver
	name  string
	sign  moving.Sign
	ahead time.Duration // of this process's clock

	lock          driver.ClaimParams // an ordinary claim, which keeps other runs out
	lockedAt      time.Time          // by the store's clock
	mayStillWrite atomic.Bool        // a write failed, but may yet arrive

	mu        sync.Mutex
	renewedAt time.Time // by this process's clock, before the request was sent
}

func newLock(keySpace string) driver.ClaimParams {
	lock := driver.ClaimParams{
		Key: moving.SignKey(keySpace), Owner: "idem move", Lease: lockLease, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Retention: lockRetention, Format: engine.RecordFormat,
	}
	lock.Key.Scope += "4:lock,"
	rand.Read(lock.Token[:])
	return lock
}

func (s *side) now() time.Time { return time.Now().Add(s.ahead) }

// beforeLock returns a [moving.Sign.LastClaim] that any claim during this run exceeds.
func (s *side) beforeLock() int64 { return s.lockedAt.UnixMilli() - 1 }

// open takes the store's lock, and then reads its sign and its clock.
func (s *side) open(ctx context.Context, lock driver.ClaimParams, keySpace string) error {
	s.lock = lock
	for giveUp := time.Now().Add(lockLease + 2*maxClockSkew); ; {
		s.renewedAt = time.Now()
		res, err := s.store.Claim(ctx, lock)
		switch {
		case err != nil:
			return err
		case res.Own && s.name == "new":
			return errors.New("it's the same as the old one")
		case res.Decision == driver.DecisionClaimed:
			s.lockedAt, s.ahead = res.ClaimedAt, time.Until(res.ClaimedAt)
			s.sign, err = moving.ReadSign(ctx, s, keySpace)
			return err
		case time.Now().After(giveUp) || !wait.Sleep(ctx, time.Second):
			return cmp.Or(ctx.Err(), errors.New("another move of this alias is running"))
		}
	}
}

// unlock keeps the lock if one of this run's writes may still arrive.
func (s *side) unlock(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockLease)
	defer cancel()
	if !s.mayStillWrite.Load() {
		_, _ = s.store.Release(ctx, driver.ReleaseParams{Key: s.lock.Key, Token: s.lock.Token}) // otherwise, it expires
	}
}

// hold renews the lock if that's due, and returns the earliest time at which another run could take it.
func (s *side) hold(ctx context.Context) (until time.Time, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); now.Sub(s.renewedAt) >= lockRenewal {
		ctx, cancel := context.WithTimeout(ctx, lockLease)
		defer cancel()
		switch _, err := s.store.Renew(ctx, driver.RenewParams{Key: s.lock.Key, Token: s.lock.Token, Lease: lockLease}); {
		case errors.Is(err, driver.ErrLost):
			return until, errors.New("another run took over the move")
		case err != nil:
			return until, s.writeError(err)
		}
		s.renewedAt = now
	}
	return s.renewedAt.Add(lockLease), nil
}

func (s *side) readError(err error) error {
	return fmt.Errorf("cannot read the %s store: %w", s.name, err)
}

func (s *side) writeError(err error) error {
	return fmt.Errorf("cannot write to the %s store: %w", s.name, err)
}

// write imports entries while this run holds the store's lock and the old store's. It doesn't need the new
// store's lock to write to the old one, so that it can reopen that store while the new one is down.
func (m *move) write(ctx context.Context, s *side, p driver.ImportParams) error {
	for _, locked := range []*side{m.from, s} {
		until, err := locked.hold(ctx)
		if err != nil {
			return err
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until) //nolint:fatcontext // both deadlines apply
		defer cancel()                                 //nolint:gocritic // likewise
	}
	if err := ctx.Err(); err != nil {
		return s.writeError(err)
	}
	err := s.Import(ctx, p)
	for try := 0; try < maxConflictRetries && errors.Is(err, driver.ErrConflict); try++ {
		err = s.Import(ctx, p)
	}
	if err == nil {
		return nil
	}
	if !errors.Is(err, driver.ErrTooLarge) {
		s.mayStillWrite.Store(true)
	}
	return s.writeError(err)
}

// setPlace writes the store's sign. If that fails, s.sign still has the new place, since the store may too.
func (m *move) setPlace(ctx context.Context, s *side, place string) error {
	s.sign.Place = place
	text, _ := json.Marshal(s.sign) //nolint:errchkjson // it can't fail
	now := s.now()
	return m.write(ctx, s, driver.ImportParams{Entries: []driver.Entry{{
		Key: moving.SignKey(m.keySpace), State: driver.StateCompleted, Guarantee: driver.AtMostOnce, OnLapse: driver.Uncertain,
		Token: s.lock.Token, Fence: now.UnixMicro(), Generation: now.UnixMicro(), Attempt: 1, Format: engine.RecordFormat,
		Owner: s.lock.Owner, Payload: text, ClaimedAt: now, End: now, Retention: driver.RetainForever,
	}}})
}
