package idemsql

import (
	"context"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/identity"
)

// A record with a tombstone outlives its outcome, and no index tells when its retention ends. So a second row, the
// reminder, is written before the outcome. When the reminder is due, a purge erases the outcome and deletes the reminder.
// Reminders are in the scope of links, which earlier versions hide too.

// lookAgainAfter is the pause for a reminder whose outcome has not arrived yet.
const lookAgainAfter = time.Minute

// reminder says that the outcome of a key may be due.
type reminder struct {
	row driver.Key // of the reminder itself
	of  driver.Key
	age int64 // in µs
}

// addReminder inserts the reminder for an outcome that is about to be stored, if it needs one. unique is different for
// each outcome of the key.
func (s executor) addReminder(ctx context.Context, k driver.Key, unique string, retention, tombstone time.Duration) error {
	if !outlivesOutcome(retention, tombstone) {
		return nil
	}
	a := row.OwnerArgs(driver.Key{Scope: linkScope, ID: "~" + digest(identity.JoinParts(unique, k.Scope, k.ID))}, row.NoOwner)
	a[param.Format] = int64(1)
	a[param.Outcome] = []byte(identity.JoinParts(k.Scope, k.ID))
	a.RemindAfter(s.dialect.Micros(retention))
	_, err := s.exec(ctx, stmt.Link, a)
	return err
}

// outlivesOutcome reports whether a record with these times has to be erased.
func outlivesOutcome(retention, tombstone time.Duration) bool {
	return tombstone > 0 && retention != driver.RetainForever
}

// handleReminders is the [dueBatch] of reminders. It counts the outcomes that it has erased.
func (s executor) handleReminders(ctx context.Context, from int64, limit int) (found, erased int, err error) {
	var due []reminder
	err = s.each(ctx, stmt.Reminders, &row.Args{param.RemindFrom: from, param.Limit: int64(limit)}, func(k driver.Key, r *row.Record) {
		m := reminder{row: k, age: r.Now - r.ClaimedAt}
		if parts, _ := identity.SplitParts(string(r.Outcome)); len(parts) == 2 {
			m.of = driver.Key{Scope: parts[0], ID: parts[1]}
		}
		due = append(due, m)
	})
	if err != nil || len(due) == 0 {
		return 0, 0, err
	}
	erased, err = s.eraseDue(ctx, due)
	return len(due), erased, err
}

// eraseDue erases the outcomes of the reminders that have expired, and postpones those that will.
func (s executor) eraseDue(ctx context.Context, due []reminder) (int, error) {
	keys := make([]driver.Key, len(due))
	for i, m := range due {
		keys[i] = m.of
	}
	records, err := s.readKeys(ctx, keys)
	if err != nil {
		return 0, err
	}

	var expired, done []driver.Key
	for _, m := range due {
		r := records[m.of]
		if r != nil && r.HasExpiredOutcome() {
			expired = append(expired, m.of)
		} else if after, again := m.next(r); again {
			if err := s.changeKeys(ctx, `UPDATE {table} SET `+row.RemindAgainAfter(after), []driver.Key{m.row}); err != nil {
				return 0, err
			}
			continue
		}
		done = append(done, m.row)
	}

	if err := s.changeKeys(ctx, `UPDATE {table} SET `+row.EraseExpiredOutcome, expired); err != nil {
		return 0, err
	}
	return len(expired), s.changeKeys(ctx, `DELETE FROM {table}`, done)
}

// next returns after how many µs to look again at the record r, which may be nil and has no expired outcome.
func (m reminder) next(r *row.Record) (after int64, again bool) {
	switch {
	case r == nil || r.Garbled:
		return 0, false
	case r.State == driver.StateCompleted && r.Retention.Valid:
		return r.Base() + r.Retention.Int64 - r.Now + 1, true
	}
	return lookAgainAfter.Microseconds(), r.State == driver.StateClaimed || m.age < row.FenceMemory
}

// erase removes the outcome of the record r, whose retention is over, and its steps if that is asked for.
func (s executor) erase(ctx context.Context, k driver.Key, r *row.Record, steps bool) error {
	if r.State == driver.StateCompleted {
		if err := s.changeKeys(ctx, `UPDATE {table} SET `+row.EraseExpiredOutcome, []driver.Key{k}); err != nil {
			return err
		}
	}
	if !steps {
		return nil
	}
	return s.eraseSteps(ctx, k, r.Generation)
}

// eraseSteps deletes the steps of a generation that has ended, and their links.
func (s executor) eraseSteps(ctx context.Context, k driver.Key, generation int64) error {
	links, err := s.linksOf(ctx, k, generation)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(links, keysAtOnce) {
		var rows []driver.Key
		for _, l := range some {
			rows = append(rows, l.row, l.step)
		}
		if err := s.changeKeys(ctx, `DELETE FROM {table}`, rows); err != nil {
			return err
		}
	}
	return nil
}
