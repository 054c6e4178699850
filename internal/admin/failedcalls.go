package admin

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"
)

// FailedCall is a dead letter or a call that Resume is working on, as an operator sees it before a bulk retry.
type FailedCall struct {
	Record

	Error    string    // the failure's message, or why it can't be shown; it lacks the call's keys, and is empty for a healthy wait
	FailedAt time.Time // by the store's clock; zero for an unfinished call without a stored error
	Skip     string    // why a bulk retry leaves it alone, or "" if it doesn't or IsDue is true
	IsDue    bool      // an operator already made this unfinished call due, so it waits only for Resume

	// Situation says what a call waits for, or that its outcome is unknown. Unlike Error, it's idem's own text.
	Situation string

	message string // the error with its keys
}

func (c *FailedCall) cause() string { return c.Situation + c.Error }

func (c *FailedCall) isRetryable() bool { return c.Skip == "" && !c.IsDue }

// ErrorID identifies the error without revealing its message.
func (c *FailedCall) ErrorID() string {
	sum := sha256.Sum256([]byte(c.cause()))
	return hex.EncodeToString(sum[:8])
}

// Since returns when the call began, or when the dead letter failed.
func (c *FailedCall) Since() time.Time {
	if c.Function() != "" {
		return c.FailedAt
	}
	return c.Began
}

func (c *FailedCall) compareAge(other *FailedCall) int {
	return cmp.Or(c.Since().Compare(other.Since()), cmp.Compare(c.Key, other.Key))
}

// contains reports whether the call's error contains text in any case, as stored or as it's shown.
func (c *FailedCall) contains(text string) bool {
	text = strings.ToLower(text)
	return text == "" || slices.ContainsFunc([]string{c.Error, Printable(c.Error), c.Situation, c.message}, func(shown string) bool {
		return strings.Contains(strings.ToLower(shown), text)
	})
}

// FailedCalls lists one function's dead letters, or some of its unfinished calls.
type FailedCalls []FailedCall

func (all FailedCalls) where(keep func(*FailedCall) bool) (kept FailedCalls) {
	for i := range all {
		if keep(&all[i]) {
			kept = append(kept, all[i])
		}
	}
	return kept
}

// Select returns the calls with the selected error and age.
func (all FailedCalls) Select(sel Selection) FailedCalls { return all.where(sel.matches) }

// Skipped returns the calls that a bulk retry cannot run.
func (all FailedCalls) Skipped() FailedCalls {
	return all.where(func(c *FailedCall) bool { return c.Skip != "" })
}

// Preview summarizes the calls.
func (all FailedCalls) Preview() *Preview {
	p := newPreview()
	for i := range all {
		p.add(&all[i])
	}
	return p
}

// WithoutErrors returns the calls with only their situation as their cause.
func (all FailedCalls) WithoutErrors() FailedCalls {
	all = slices.Clone(all)
	for i := range all {
		all[i].Error, all[i].message = "", ""
	}
	return all
}
