package admin

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"
)

// FailedCall is a dead letter or a call that Resume is working on, as an operator sees it before a bulk retry.
type FailedCall struct {
	Record

	Error    string    // the failure's message, or why it can't be shown; a call's lacks its keys, and is empty for a healthy wait
	FailedAt time.Time // by the store's clock; zero for an unfinished call without a stored error
	Skip     string    // why a bulk retry leaves it alone, or "" if it doesn't or IsDue is true
	IsDue    bool      // an operator already made this unfinished call due, so it waits only for Resume

	// Situation says what a call waits for, or that its outcome is unknown. Unlike Error, it's idem's own text.
	Situation string

	message string // a call's error with its keys
}

func (c *FailedCall) cause() string { return c.Situation + c.Error }

func (c *FailedCall) isRetryable() bool { return c.Skip == "" && !c.IsDue }

// ErrorID identifies the error without revealing its message.
func (c *FailedCall) ErrorID() string {
	sum := sha256.Sum256([]byte(c.cause()))
	return hex.EncodeToString(sum[:8])
}

// FailedCalls lists one function's dead letters or unfinished calls, oldest first.
type FailedCalls []FailedCall

// Where returns the calls for which keep is true.
func (all FailedCalls) Where(keep func(*FailedCall) bool) (kept FailedCalls) {
	for i := range all {
		if keep(&all[i]) {
			kept = append(kept, all[i])
		}
	}
	return kept
}

// Containing returns the calls whose error contains text in any case, as stored or as it's shown.
func (all FailedCalls) Containing(text string) FailedCalls {
	text = strings.ToLower(text)
	return all.Where(func(c *FailedCall) bool {
		return slices.ContainsFunc([]string{c.Error, Printable(c.Error), c.Situation, c.message}, func(shown string) bool {
			return strings.Contains(strings.ToLower(shown), text)
		})
	})
}

// Skipped returns the calls that a bulk retry cannot run.
func (all FailedCalls) Skipped() FailedCalls {
	return all.Where(func(c *FailedCall) bool { return c.Skip != "" })
}

// Due counts the calls that need no retry, because they're already due.
func (all FailedCalls) Due() int {
	return len(all.Where(func(c *FailedCall) bool { return c.IsDue }))
}

// Retryable counts the calls that are neither skipped nor due.
func (all FailedCalls) Retryable() int { return len(all.Where((*FailedCall).isRetryable)) }

// Oldest returns the first call. The list must not be empty.
func (all FailedCalls) Oldest() *FailedCall { return &all[0] }

// Newest returns the last call. The list must not be empty.
func (all FailedCalls) Newest() *FailedCall { return &all[len(all)-1] }

// FirstWindowEnd returns when the first of the calls' rerun windows ends, or the zero time if they
// have none.
func (all FailedCalls) FirstWindowEnd() (first time.Time) {
	for i := range all {
		first = earlier(first, all[i].WindowEnd)
	}
	return first
}

// earlier returns the earlier of two times, ignoring a zero one.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// ByError groups the calls by their situation and error, the most common first.
func (all FailedCalls) ByError() []FailedCalls {
	return all.groupBy((*FailedCall).cause)
}

// BySituation is like [FailedCalls.ByError], but ignores the errors.
func (all FailedCalls) BySituation() []FailedCalls {
	return all.groupBy(func(c *FailedCall) string { return c.Situation })
}

// BySkip groups the calls by their Skip reason, the most common first.
func (all FailedCalls) BySkip() []FailedCalls {
	return all.groupBy(func(c *FailedCall) string { return c.Skip })
}

func (all FailedCalls) groupBy(text func(*FailedCall) string) []FailedCalls {
	groups := map[string]FailedCalls{}
	for i := range all {
		groups[text(&all[i])] = append(groups[text(&all[i])], all[i])
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b FailedCalls) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(text(&a[0]), text(&b[0])))
	})
}
