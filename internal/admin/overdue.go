package admin

import (
	"context"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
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

// Overdue counts the calls from [Store.PendingCalls] for which [Record.CallIsOverdue] is true.
func (all FailedCalls) Overdue() int { return len(all.Where((*FailedCall).CallIsOverdue)) }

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

// addDueTimes sets the NextRun of the calls that are due, which a list doesn't show.
func (s *Store) addDueTimes(ctx context.Context, calls FailedCalls) error {
	dueAt := map[driver.Key]time.Time{}
	isRead := map[string]bool{} // by scope
	for i := range calls {
		key := calls[i].Stored
		if !isRead[key.Scope] {
			isRead[key.Scope] = true
			if err := s.forEachDueKey(ctx, key.Scope, func(k *driver.UnfinishedKey) { dueAt[k.Key] = k.DueAt }); err != nil {
				return err
			}
		}
		if calls[i].NextRun = dueAt[key]; calls[i].Wait != nil { // it's due until Resume has seen its wait
			calls[i].NextRun = calls[i].Wait.NextAsk
		}
	}
	return nil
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
