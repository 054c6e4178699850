package idemmove

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
)

const (
	// Times can't be adjusted, because a generation is both the start of a rerun window and part of its steps' keys.
	maxClockSkew = 10 * time.Second

	// A running service needn't hold a lease at any given moment, so a move gives it time to leave a record.
	// The first wait spares most such services from being closed, and the second catches the calls that began
	// just before they were.
	watchBeforeClosing = time.Second
	watchAfterClosing  = 2 * time.Second

	transactionTimeout = 10 * time.Second
)

// move is one run of a move. The stores change in this order, so at most one is open, and an unfinished call
// can continue only in the one that's open:
//
//  1. The new store's sign says Incomplete.
//  2. The old store's sign says Away.
//  3. The old store's unfinished calls are sealed.
//  4. The new store's sign says Here.
//
// Until the last step, a failure or a cancellation takes the old store back the same way.
type move struct {
	Options

	keySpace string
	space    moving.Space
	from, to *side
	report   Report

	start     time.Time // by the old store's clock; every read ignores what had expired by then
	isFirst   bool      // the new store has none of the key space's records
	needs     needs
	lastClaim record.Time // in the old store
}

func (m *move) run(ctx context.Context) error {
	lock := newLock(m.keySpace)
	for _, s := range []*side{m.from, m.to} {
		defer s.unlock(ctx) //nolint:gocritic // both locks last for the whole run
		if err := s.open(ctx, lock, m.keySpace); err != nil {
			return fmt.Errorf("cannot use the %s store: %w", s.name, err)
		}
	}
	m.start = m.from.now()

	old, next := m.from.sign, m.to.sign
	sameMove, related := old.Move != "" && old.Move == next.Move, old.Origin != "" && old.Origin == next.Origin
	switch {
	case sameMove && old.Place == moving.Away && next.Place == moving.Here:
		m.report.Already = true
		late, err := m.copyLateKeys(ctx, m.from, m.to)
		return cmp.Or(err, late.problem())
	case sameMove && old.Place == moving.Incomplete && !m.Prepare:
		m.report.Canceled = true
		return m.reopen(ctx, m.to)
	case sameMove && next.Place == moving.Incomplete:
		return m.transferOrReopen(ctx)
	case old.Place != moving.Here:
		return errors.New("the alias isn't in the old store; name the store that has it now")
	case sameMove && next.Place == moving.Away:
		if err := m.checkRollback(ctx); err != nil {
			return err
		}
	case related && next.Place != moving.Here: // its records are outdated copies
	case next != moving.Sign{}:
		return errors.New("the new store has had this alias from another source; check that the stores aren't swapped")
	default:
		if err := m.checkFirstMove(ctx); err != nil {
			return err
		}
	}
	if err := m.begin(ctx); err != nil {
		return err
	}
	return m.transferOrReopen(ctx)
}

var errFound = errors.New("found")

func (m *move) checkFirstMove(ctx context.Context) error {
	stopAtFirst := driver.ExportParams{KeySpace: m.keySpace, Yield: func(driver.Entry) error { return errFound }}
	switch err := m.from.Export(ctx, stopAtFirst); {
	case err == nil:
		return errors.New("the old store has no records of this alias, so there's nothing to move; if you expected some, check the spelling, " +
			"that the stores aren't swapped, and whether the operation has a key space")
	case !errors.Is(err, errFound):
		return m.from.readError(err)
	}
	switch err := m.to.Export(ctx, stopAtFirst); {
	case errors.Is(err, errFound):
		return errors.New("the new store already has records of this alias, so a program has used it; check which requests ran in both stores")
	case err != nil:
		return m.to.readError(err)
	}
	m.isFirst, m.to.sign.LastClaim = true, m.to.beforeLock()
	return nil
}

// begin gives both stores a sign that names a new move, if the new one is fit.
func (m *move) begin(ctx context.Context) error {
	if err := m.checkClocks(); err != nil {
		return err
	}
	if err := m.checkFitBeforeCopying(ctx); err != nil {
		return err
	}
	m.from.sign.Origin, m.from.sign.Move = cmp.Or(m.from.sign.Origin, rand.Text()), rand.Text()
	m.to.sign.Origin, m.to.sign.Move = m.from.sign.Origin, m.from.sign.Move
	if err := m.setPlace(ctx, m.from, moving.Here); err != nil {
		return err
	}
	return m.setPlace(ctx, m.to, moving.Incomplete)
}

func (m *move) checkClocks() error {
	if skew := (m.to.ahead - m.from.ahead).Abs(); skew > maxClockSkew {
		return fmt.Errorf("the stores' clocks differ by %v, which would change retentions and rerun windows; correct them first", skew.Round(time.Second))
	}
	return nil
}

func (m *move) transferOrReopen(ctx context.Context) error {
	err := m.transfer(ctx)
	if err == nil || m.from.sign.Place == moving.Here {
		return err
	}
	// A write that failed may still arrive, and open the new store or seal a call in the old one.
	if m.to.sign.Place == moving.Here || m.from.mayStillWrite.Load() || m.reopen(context.WithoutCancel(ctx), m.from) != nil {
		return fmt.Errorf("%w; run the same move again before you start the service", err)
	}
	return err
}

func (m *move) transfer(ctx context.Context) error {
	if err := m.checkClocks(); err != nil {
		return err
	}
	if !m.Prepare {
		if err := m.watch(ctx, watchBeforeClosing); err != nil {
			return err
		}
	}
	c := newComparison(m)
	defer c.close()
	if !m.Prepare || !m.isFirst { // otherwise, everything has to be copied
		if err := c.run(ctx); err != nil {
			return err
		}
	}
	m.to.sign.LastClaim = max(m.to.sign.LastClaim, m.to.beforeLock()) // its earlier claims proved to be copies
	if m.Prepare {
		if err := c.prepare(ctx); err != nil {
			return err
		}
		return m.setPlace(ctx, m.to, moving.Incomplete)
	}

	m.from.sign.LastClaim = int64(m.lastClaim)
	if err := m.setPlace(ctx, m.from, moving.Away); err != nil {
		return err
	}
	if err := m.watch(ctx, watchAfterClosing); err != nil {
		return err
	}
	if err := c.finish(ctx); err != nil {
		return err
	}
	m.to.sign.FirstFormat = m.from.sign.FirstFormat || m.needs.firstFormat
	return m.setPlace(ctx, m.to, moving.Here)
}

// watch makes sure that the next read of the old store sees any call that's in a transaction, or begins within d.
func (m *move) watch(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
	if err := m.from.AwaitCommits(ctx, driver.AwaitCommitsParams{KeySpace: m.keySpace, Timeout: transactionTimeout}); err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("the old store may have an open transaction; stop the service, or wait until it ends: %w", err))
	}
	wait.Sleep(ctx, time.Until(end))
	return ctx.Err()
}

// soon returns a time before which a record may have expired by either store's clock.
func (m *move) soon() record.Time { return millis.TimeOf(m.from.now().Add(2 * maxClockSkew)) }
