package admin

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Selection chooses the calls or dead letters of a bulk retry.
type Selection struct {
	Operation, Function string

	Status     Status    // [Waiting] or [Unknown] for only those calls, or "" for all; dead letters ignore it
	Containing string    // see [FailedCall.contains]; empty for any error
	ErrorID    string    // see [FailedCall.ErrorID]; empty for any error
	Until      time.Time // a preview's [Summary.Newest], which leaves out what the operator didn't see; zero for no limit
}

func (sel *Selection) check() error {
	if sel.Operation == "" || sel.Function == "" {
		return ErrNotUnsent
	}
	return nil
}

func (sel *Selection) needsErrors() bool { return sel.Containing != "" || sel.ErrorID != "" }

func (sel *Selection) matches(c *FailedCall) bool {
	wasShown := sel.Until.IsZero() || c.Since().UnixMicro() <= sel.Until.UnixMicro() // the console's form has only microseconds
	return wasShown && (sel.ErrorID == "" || sel.ErrorID == c.ErrorID()) && c.contains(sel.Containing)
}

// Summary describes a group of calls without holding them, because a billing run can leave millions.
type Summary struct {
	Calls        int
	Due, Skipped int // see [FailedCall]
	Overdue      int // see [Record.CallIsOverdue]
	Waiting      int // those with that status
	Unknown      int // likewise

	Oldest         FailedCall
	Newest         time.Time // the latest [FailedCall.Since]
	FirstWindowEnd time.Time // zero if no call has a rerun window
	NextAsk        time.Time // zero if no call waits

	earlySearches      int // the retryable calls that can't trust a search yet
	lastEarlySearchEnd time.Time
}

// Retryable counts the calls that are neither skipped nor due.
func (s *Summary) Retryable() int { return s.Calls - s.Due - s.Skipped }

func (s *Summary) add(c *FailedCall) {
	if s.Calls == 0 || c.compareAge(&s.Oldest) < 0 {
		s.Oldest = *c
	}
	s.Calls++
	s.Newest, s.FirstWindowEnd = later(s.Newest, c.Since()), earlier(s.FirstWindowEnd, c.WindowEnd)
	if c.Wait != nil {
		s.NextAsk = earlier(s.NextAsk, c.Wait.NextAsk)
	}
	if c.CallIsOverdue() {
		s.Overdue++
	}
	if c.Status == Waiting {
		s.Waiting++
	}
	if c.Status == Unknown {
		s.Unknown++
	}

	switch {
	case c.Skip != "":
		s.Skipped++
	case c.IsDue:
		s.Due++
	case c.isTooEarlyToSearch():
		s.earlySearches++
		s.lastEarlySearchEnd = later(s.lastEarlySearchEnd, c.Wait.NextAsk)
	}
}

// maxErrorGroups limits a preview's memory if every call's error is different.
const maxErrorGroups = 2000

// Preview is what an operator sees before a bulk retry.
type Preview struct {
	Summary

	HasJobs bool // a job handler has the function's name, and waiting jobs

	byCause, bySkip summaries
	ungrouped       int // the calls whose cause came after maxErrorGroups others
}

// ByError returns up to limit groups of calls with the same situation and error, the most common first. more is about
// how many other groups there are.
func (p *Preview) ByError(limit int) (groups []*Summary, more int) {
	groups = p.byCause.largestFirst()
	limit = min(limit, len(groups))
	return groups[:limit], len(groups) - limit + p.ungrouped
}

// BySkip groups the skipped calls by their reason, the most common first.
func (p *Preview) BySkip() []*Summary { return p.bySkip.largestFirst() }

func newPreview() *Preview { return &Preview{byCause: summaries{}, bySkip: summaries{}} }

func (p *Preview) add(c *FailedCall) {
	p.Summary.add(c)
	if c.Skip != "" {
		p.bySkip.add(c.Skip, c)
	}
	if cause := c.cause(); p.byCause[cause] != nil || len(p.byCause) < maxErrorGroups {
		p.byCause.add(cause, c)
	} else {
		p.ungrouped++
	}
}

// summaries has a [Summary] for each text that some calls share.
type summaries map[string]*Summary

func (all summaries) add(text string, c *FailedCall) {
	if all[text] == nil {
		all[text] = new(Summary)
	}
	all[text].add(c)
}

func (all summaries) largestFirst() []*Summary {
	groups := make([]*Summary, 0, len(all))
	for _, text := range slices.Sorted(maps.Keys(all)) {
		groups = append(groups, all[text])
	}
	slices.SortStableFunc(groups, func(a, b *Summary) int { return cmp.Compare(b.Calls, a.Calls) })
	return groups
}

// earlier returns the earlier of two times, ignoring a zero one.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
