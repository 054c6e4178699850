package idemmove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/format/identity"
)

// lateKeys finds what a forgotten process stored after the key space left its store. The live store knows
// nothing of those keys, so a retry would run them again, and nothing would finish them.
type lateKeys struct {
	*move

	left, live *side

	calls     int
	handled   record.Time // the move or an earlier run dealt with the claims up to this time
	lastClaim record.Time // of the entries that were counted, and sealed
	hasTables bool        // some effects may be in the old database, so the records would be untrue in the live one

	copied      int
	uncopied    []string // their names
	hasNewNames bool     // at least one of those is listed for the first time
}

// copyLateKeys copies the late keys that the live store lacks.
func (m *move) copyLateKeys(ctx context.Context, left, live *side) (*lateKeys, error) {
	l := &lateKeys{move: m, left: left, live: live, hasTables: m.WithTables}
	l.handled, l.lastClaim = record.Time(left.sign.LastClaim), record.Time(left.sign.LastClaim)
	if err := l.write(ctx, left, l.count); err != nil || l.calls == 0 {
		return l, err
	}
	// Resume may continue a call as soon as it arrives, so its steps go first.
	if err := l.write(ctx, live, l.copyStep); err != nil {
		return l, err
	}
	if err := l.write(ctx, live, l.copyCall); err != nil || l.hasTables {
		return l, err
	}
	// Otherwise, a later run would bring back the keys that expired or were forgotten by then, and Resume would repeat them.
	left.sign.LastClaim = int64(l.lastClaim)
	return l, m.setPlace(ctx, left, moving.Away)
}

// checkRollback stops the first time it finds that a key ran in both stores, because the rollback replaces one of its records.
// With tables, the comparison stops it instead.
func (m *move) checkRollback(ctx context.Context) error {
	l, err := m.copyLateKeys(ctx, m.to, m.from)
	if err != nil || l.hasTables || !l.hasNewNames {
		return err
	}
	return fmt.Errorf("%w; then run this again, which keeps only the old store's records of them", l.ranInBothError("old"))
}

// write calls f for each late entry, with a writer for the given store.
func (l *lateKeys) write(ctx context.Context, to *side, f func(context.Context, *writer, *item) error) error {
	// The live store's sign still has the time of the move, so a key that ran in both is listed again after it was handled.
	closed, w := min(l.handled, record.Time(l.live.sign.LastClaim)), l.newWriter(to)
	return w.close(ctx, l.read(ctx, reading{side: l.left, since: millis.Date(closed).Add(-time.Second), stage: "Checking"}, func(it *item) error {
		if it.entry.CommitMark {
			l.hasTables = l.hasTables || it.summary.end > l.handled
		}
		if it.summary.claimedAt <= closed || it.summary.isForgotten {
			return nil
		}
		it.entry.Format = unsealed(it.entry.Format)
		return f(ctx, w, it)
	}))
}

// count also seals a call that may be copied, so that it can continue in only one store.
func (l *lateKeys) count(ctx context.Context, seals *writer, it *item) error {
	if err := checkNotRunning(&it.entry, l.left); err != nil {
		return fmt.Errorf("the alias was moved, but a process still uses the store that it left: %w", err)
	}
	l.lastClaim = max(l.lastClaim, it.summary.claimedAt)
	if it.summary.isStep {
		return nil
	}
	l.calls++
	l.hasTables = l.hasTables || it.entry.Guarantee == driver.ExactlyOnce
	if l.hasTables { // a rollback needs the key to be forgotten, which a seal prevents
		return nil
	}
	return seal(ctx, seals, it)
}

// copyStep writes a step again until its call arrives, because a store may have started to expire the earlier copy.
func (l *lateKeys) copyStep(ctx context.Context, w *writer, it *item) error {
	if !it.summary.isStep || l.hasTables || it.summary.claimedAt <= l.handled {
		return nil
	}
	call := cmp.Or(it.entry.Step, moving.CallOfStep(it.entry.Key), &driver.StepOf{Key: it.entry.Key})
	if seen, err := l.inspectLive(ctx, call.Key); err != nil || seen.Found {
		return err
	}
	linkBegunSteps(it)
	return w.add(ctx, it.id, &it.entry, false)
}

func (l *lateKeys) copyCall(ctx context.Context, _ *writer, it *item) error {
	if it.summary.isStep {
		return nil
	}
	if it.summary.claimedAt > l.lastClaim || it.summary.isOpen && !isSealed(it.stored.Format) && !l.hasTables {
		return fmt.Errorf("the alias was moved, but a process still uses the store that it left, for %s; stop it, and try again", &it.entry)
	}
	isNew := it.summary.claimedAt > l.handled
	switch seen, err := l.inspectLive(ctx, it.entry.Key); {
	case err != nil:
		return err
	case seen.Found && seen.Record.Generation == it.entry.Generation: // an earlier run copied it
	case seen.Found, isNew && l.hasTables:
		l.uncopied, l.hasNewNames = append(l.uncopied, nameOfCall(it.entry.Key)), l.hasNewNames || isNew
	case isNew:
		l.copied++
		linkBegunSteps(it)
		// The service is running, so a retry could claim the key while it waited in a batch.
		return l.move.write(ctx, l.live, driver.ImportParams{Entries: []driver.Entry{it.entry}})
	}
	return nil
}

func (l *lateKeys) inspectLive(ctx context.Context, k driver.Key) (driver.InspectResult, error) {
	seen, err := l.live.Inspect(ctx, driver.InspectParams{Key: k})
	if err != nil {
		return seen, l.live.readError(err)
	}
	return seen, nil
}

// nameOfCall gives the key and scopes as the other commands take them.
func nameOfCall(k driver.Key) string {
	name := fmt.Sprintf("%q", k.ID)
	if scopes, ok := identity.SplitParts(k.Scope); ok && len(scopes) > 1 {
		name += fmt.Sprintf(" in the scopes %q", scopes[1:])
	}
	return name
}

// problem returns an error if there were any new late keys, or any to check.
func (l *lateKeys) problem() error {
	if l.calls == 0 || l.lastClaim == l.handled && len(l.uncopied) == 0 {
		return nil
	}
	text := "the alias was moved, but a process used the old store afterward, so stop it"
	if l.copied > 0 {
		text += fmt.Sprintf("; the keys that ran only there (%d) are now in the new store, which replays or finishes them", l.copied)
	}
	if len(l.uncopied) == 0 {
		return errors.New(text)
	}

	if l.hasTables {
		return fmt.Errorf("%s; these may have changed only the old database's tables, so check each before it's retried in the new one: %s",
			text, l.names())
	}
	return fmt.Errorf("%s; %w", text, l.ranInBothError("new"))
}

// ranInBothError takes the live store's name.
func (l *lateKeys) ranInBothError(live string) error {
	return fmt.Errorf("these ran in both stores, so resolve any that the %s store would still repeat, "+
		"and check whether they took effect twice: %s", live, l.names())
}

// names lists each key once, although an export may repeat it.
func (l *lateKeys) names() string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(l.uncopied))), ", ")
}
