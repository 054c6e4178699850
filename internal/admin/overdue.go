package admin

import (
	"context"
	"hash/maphash"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

// CallIsOverdue reports whether Resume should have looked at an unfinished call some time ago.
func (r Record) CallIsOverdue() bool { return isLongPast(r.NextRun) }

func isLongPast(due time.Time) bool { return !due.IsZero() && time.Since(due) > overdueAfter }

// WhyCallIsOverdue lists the possible reasons for [Record.CallIsOverdue].
const WhyCallIsOverdue = "No process has picked up this call. " + checksForOverdueCall

const checksForOverdueCall = "Check that Resume is running and that a function still has this name, " +
	"then search the log for \"not resumed\" and \"resumed calls hang\". A long backlog can also delay it."

// WhyOldestIsOverdue lists the possible reasons for [PendingFunction.OldestIsOverdue].
const WhyOldestIsOverdue = "The oldest is overdue. " + checksForOverdueCall

// WhyAskIsOverdue lists the possible reasons for [PendingFunction.AskIsOverdue].
const WhyAskIsOverdue = "Nothing is asking the provider. " + checksForOverdueCall

// OverdueWarning explains that a bulk retry may not help if any of its calls are overdue. It returns ""
// if none are.
func OverdueWarning(overdue int) string {
	if overdue <= 0 {
		return ""
	}
	calls := strconv.Itoa(overdue) + " overdue call"
	if overdue > 1 {
		calls += "s"
	}
	return "No process has picked up " + calls + ", so a retry may not help. " + checksForOverdueCall
}

// CheckOldestCalls sets each function's OldestIsOverdue, with one request for each.
func (s *Store) CheckOldestCalls(ctx context.Context, functions []*PendingFunction) error {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	for _, f := range functions {
		seen, err := s.driver.Inspector.Inspect(ctx, driver.InspectParams{Key: f.Oldest, Unfinished: true})
		if err != nil {
			return err
		}
		f.OldestIsOverdue = seen.Record.Unfinished && isLongPast(seen.DueAt)
	}
	return nil
}

// dueTimes knows since when calls are due, which a list doesn't show. It keeps only a hash of each due call that isn't
// waiting, and while Resume keeps up, there are few of those.
type dueTimes struct {
	store  *Store
	seed   maphash.Seed
	isRead map[string]bool  // by scope
	byKey  map[uint64]int64 // in µs since 1970
}

func newDueTimes(s *Store) *dueTimes {
	return &dueTimes{store: s, seed: maphash.MakeSeed(), isRead: map[string]bool{}, byKey: map[uint64]int64{}}
}

// of returns the NextRun of a listed call that's due or waiting, and otherwise the zero time.
func (d *dueTimes) of(ctx context.Context, call *Record) (_ time.Time, err error) {
	if call.Wait != nil { // it's due until Resume has seen its wait
		return call.Wait.NextAsk, nil
	}
	if scope := call.Stored.Scope; !d.isRead[scope] {
		d.isRead[scope] = true
		err = d.store.forEachDueKey(ctx, scope, func(k *driver.UnfinishedKey) {
			if callstate.Of(&k.Record).Phase != callstate.Waiting {
				d.byKey[maphash.Comparable(d.seed, k.Key)] = k.DueAt.UnixMicro()
			}
		})
	}
	if at, isDue := d.byKey[maphash.Comparable(d.seed, call.Stored)]; isDue {
		return time.UnixMicro(at).UTC(), err
	}
	return time.Time{}, err
}

// forEachDueKey passes see the scope's jobs or calls that wait only for Resume. It may repeat some.
func (s *Store) forEachDueKey(ctx context.Context, scope string, see func(*driver.UnfinishedKey)) error {
	for p := (driver.UnfinishedParams{Scope: scope, Limit: scanPageSize}); ; {
		due, err := s.driver.Resumer.Unfinished(ctx, p)
		if err != nil {
			return err
		}
		from := p.From
		for i := range due.Keys {
			k := &due.Keys[i]
			see(k)
			if k.DueAt.After(p.From) {
				p.From = k.DueAt
			}
		}
		if len(due.Keys) != p.Limit || !p.From.After(from) {
			return nil
		}
	}
}
