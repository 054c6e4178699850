package idemmove

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/format/identity"
)

// maxNamedKeys keeps an error readable.
const maxNamedKeys = 20

// lateKeys finds what a forgotten process stored after the key space left its store. The live store knows
// nothing of those keys, so a retry would run them again, and nothing would finish them.
type lateKeys struct {
	*move

	left, live *side

	calls     int
	lastClaim record.Time // of the calls that were counted, and sealed
	hasTables bool        // some effects may be in the old database, so the records would be untrue in the live one

	copied     int
	uncopied   int
	namedCalls []string // the first of those
}

// copyLateKeys copies the late keys that the live store lacks.
func (m *move) copyLateKeys(ctx context.Context, left, live *side) (*lateKeys, error) {
	l := &lateKeys{move: m, left: left, live: live, hasTables: m.WithTables}
	if err := l.write(ctx, left, l.count); err != nil || l.calls == 0 {
		return l, err
	}
	// Resume may continue a call as soon as it arrives, so its steps go first.
	if err := l.write(ctx, live, l.copyStep); err != nil {
		return l, err
	}
	if err := l.write(ctx, live, l.copyCall); err != nil || l.uncopied > 0 {
		return l, err
	}
	// Otherwise, a later run would bring back the keys that have been forgotten by then.
	left.sign.LastClaim = int64(l.lastClaim)
	return l, m.setPlace(ctx, left, moving.Away)
}

// write calls f for each late entry, with a writer for the given store.
func (l *lateKeys) write(ctx context.Context, to *side, f func(context.Context, *writer, *item) error) error {
	closed, w := record.Time(l.left.sign.LastClaim), l.newWriter(to)
	return w.close(ctx, l.read(ctx, reading{side: l.left, since: millis.Date(closed).Add(-time.Second), stage: "Checking"}, func(it *item) error {
		if it.entry.CommitMark {
			l.hasTables = l.hasTables || it.summary.end > closed
		}
		if it.summary.claimedAt <= closed || it.summary.isForgotten {
			return nil
		}
		it.entry.Format = unsealed(it.entry.Format)
		return f(ctx, w, it)
	}))
}

// count also seals the call, so that it can continue in only one store.
func (l *lateKeys) count(ctx context.Context, seals *writer, it *item) error {
	if err := checkNotRunning(&it.entry, l.left); err != nil {
		return fmt.Errorf("the alias was moved, but a process still uses the store that it left: %w", err)
	}
	if it.summary.isStep {
		return nil
	}
	l.calls++
	l.lastClaim = max(l.lastClaim, it.summary.claimedAt)
	l.hasTables = l.hasTables || it.entry.Guarantee == driver.ExactlyOnce
	return seal(ctx, seals, it)
}

func (l *lateKeys) copyStep(ctx context.Context, w *writer, it *item) error {
	if !it.summary.isStep || l.hasTables {
		return nil
	}
	if seen, err := l.inspectLive(ctx, it); err != nil || seen.Found {
		return err
	}
	linkBegunSteps(it)
	return w.add(ctx, it.id, &it.entry, false)
}

func (l *lateKeys) copyCall(ctx context.Context, w *writer, it *item) error {
	if it.summary.isStep {
		return nil
	}
	if it.summary.claimedAt > l.lastClaim || it.summary.isOpen && !isSealed(it.stored.Format) {
		return fmt.Errorf("the alias was moved, but a process still uses the store that it left, for %s; stop it, and try again", &it.entry)
	}
	switch seen, err := l.inspectLive(ctx, it); {
	case err != nil:
		return err
	case seen.Found && seen.Record.Generation == it.entry.Generation: // an earlier run copied it
	case seen.Found, l.hasTables:
		if l.uncopied++; l.uncopied <= maxNamedKeys {
			l.namedCalls = append(l.namedCalls, nameOfCall(it.entry.Key))
		}
	default:
		l.copied++
		linkBegunSteps(it)
		return w.add(ctx, it.id, &it.entry, false)
	}
	return nil
}

func (l *lateKeys) inspectLive(ctx context.Context, it *item) (driver.InspectResult, error) {
	seen, err := l.live.Inspect(ctx, driver.InspectParams{Key: it.entry.Key})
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

// problem returns an error if there were any late keys.
func (l *lateKeys) problem() error {
	if l.calls == 0 {
		return nil
	}
	text := "the alias was moved, but a process used the old store afterward, so stop it"
	if l.copied > 0 {
		text += fmt.Sprintf("; the keys that ran only there (%d) are now in the new store, which replays or finishes them", l.copied)
	}
	if l.uncopied == 0 {
		return errors.New(text)
	}

	list := strings.Join(l.namedCalls, ", ")
	if more := l.uncopied - len(l.namedCalls); more > 0 {
		list += fmt.Sprintf(", and %d more", more)
	}
	if l.hasTables {
		return fmt.Errorf("%s; these may have changed only the old database's tables, so check each before it's retried in the new one: %s", text, list)
	}
	return fmt.Errorf("%s; these ran in both stores, so check whether they took effect twice: %s", text, list)
}
