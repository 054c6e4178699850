package main

import (
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/idem-go/idem/internal/admin"
)

// waitJSON describes a call or job that waits for a provider.
type waitJSON struct {
	For     string    `json:"for"` // "provider", or "search" for Provider.SearchLag
	Step    string    `json:"step,omitempty"`
	Since   time.Time `json:"since"`
	NextAsk time.Time `json:"nextAsk"`
}

func toWaitJSON(w *admin.Wait) *waitJSON {
	if w == nil {
		return nil
	}
	v := &waitJSON{For: "provider", Step: w.Step, Since: w.Since.UTC(), NextAsk: w.NextAsk.UTC()}
	if w.IsForSearch() {
		v.For = "search"
	}
	return v
}

type openLookupJSON struct {
	Step       string    `json:"step"`
	SentAt     time.Time `json:"sentAt,omitzero"`
	AcceptedAt time.Time `json:"acceptedAt,omitzero"`
	ID         string    `json:"id,omitempty"` // the provider's
	StepKey    string    `json:"stepKey,omitempty"`
}

func toOpenLookupsJSON(open []admin.OpenLookup) (all []openLookupJSON) {
	for i := range open {
		l := &open[i]
		all = append(all, openLookupJSON{Step: l.Name, SentAt: l.SentAt.UTC(), AcceptedAt: l.AcceptedAt.UTC(), ID: l.ID, StepKey: l.Key})
	}
	return all
}

type heldBackJSON struct {
	Step     string `json:"step,omitempty"`
	OpenStep string `json:"openStep"`
}

func addOpenLookupRows(r *admin.Record, row func(name string, value any)) {
	for i := range r.OpenLookups {
		l, text := &r.OpenLookups[i], "no request arrived"
		switch {
		case !l.AcceptedAt.IsZero():
			text = "accepted " + formatTime(l.AcceptedAt)
		case !l.SentAt.IsZero():
			text = "sent " + formatTime(l.SentAt)
		}
		if l.ID != "" {
			text += " as " + l.ID
		}
		if l.Key != "" {
			text += ", with the key " + l.Key
		}
		row("open step", l.Name+": "+text)
	}
}

// describeNext says what idem does about a listed record by itself, or returns "" unless it's waiting or asking.
func describeNext(r *admin.Record) string {
	switch {
	case r.Wait != nil:
		return r.Wait.Verb() + " " + humanize.Time(r.Wait.NextAsk) + "; " + r.Wait.Reason()
	case r.IsAsking:
		return "still asking, so it may settle itself"
	}
	return ""
}

// noteWaits prints how many calls of each function wait for a provider, or are asking one, and how to ask now.
func noteWaits(out io.Writer, page *admin.Page) {
	for _, f := range page.Waits {
		_, _ = fmt.Fprintf(out, "Waiting for a provider in %q of %q: %s. The oldest began %s, and the next ask is %s.\n",
			f.Name, f.Operation, formatCount(f.Calls, page.PendingPartial), humanize.Time(f.Since), formatTime(f.NextAsk))
		if f.AskIsOverdue() {
			_, _ = fmt.Fprintln(out, admin.WhyAskIsOverdue)
		}
		noteRetryCommand(out, f, "To see what they wait for, and ask now")
	}
	for _, f := range page.Asking {
		_, _ = fmt.Fprintf(out, "idem is still asking the provider about %s of these unknown outcomes, in %q of %q.\n",
			humanize.Comma(int64(f.Calls)), f.Name, f.Operation)
		noteRetryCommand(out, f, "To see their errors, and ask now")
	}
}
