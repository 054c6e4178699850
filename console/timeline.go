package console

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
)

// timelineSpan is one segment of a record's timeline bar.
type timelineSpan struct {
	Kind     string  // the CSS class: "run", "since", or "left"
	Text     string  // for example "running for 2 minutes"
	X, Width float64 // percentages of the bar's width
}

// timeline divides a record's life into the run, the time since then, and the time until the lease
// or record expires. The widths are logarithmic, because a run can take milliseconds while its
// record lasts for years.
func timeline(r admin.Record, now time.Time) []timelineSpan {
	var spans []timelineSpan
	add := func(kind, format string, d time.Duration) {
		d = max(0, d) // the store's clock can differ from ours
		spans = append(spans, timelineSpan{Kind: kind, Text: fmt.Sprintf(format, formatDuration(d)), Width: 1 + math.Log1p(d.Seconds())})
	}
	switch {
	case r.WasLookingUp():
		add("since", "began %s ago, still unknown", now.Sub(r.Began))
	case !r.CompletedAt.IsZero():
		// This counts from the first run, because the last one may be only a lookup, days later.
		label := "outcome recorded after %s"
		if r.Status == admin.Unknown {
			label = "became unknown after %s"
		}
		add("run", label, r.CompletedAt.Sub(cmp.Or(r.Began, r.ClaimedAt)))
		add("since", string(r.Status)+" for %s", now.Sub(r.CompletedAt))
	case r.Status == admin.Running:
		add("run", "running for %s", now.Sub(r.ClaimedAt))
		add("left", "lease expires in %s", r.LeaseLeft)
	case r.Wait != nil:
		add("since", "waiting for %s", now.Sub(r.Wait.Since))
	case r.Status == admin.Waiting && r.Call != nil:
		add("since", "waiting for %s", now.Sub(r.Call.StoredAt))
	default:
		add("since", "began %s ago, no end recorded", now.Sub(r.Began))
	}
	switch {
	case r.LifeLeft == driver.RetainForever:
		spans = append(spans, timelineSpan{Kind: "left", Text: "kept forever", Width: 8})
	case r.LifeLeft > 0 && r.Status != admin.Running:
		add("left", "kept for another %s", r.LifeLeft)
	}
	return layOutSpans(spans)
}

// layOutSpans sets the positions and widths of the spans so that they fill the bar.
func layOutSpans(spans []timelineSpan) []timelineSpan {
	total, x := 0.0, 0.0
	for _, s := range spans {
		total += s.Width
	}
	for i := range spans {
		spans[i].X, spans[i].Width = x, spans[i].Width/total*100
		x += spans[i].Width
	}
	return spans
}

const day = 24 * time.Hour

func formatDuration(d time.Duration) string {
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(time.Second).String()
	case d >= 2*day: // whole weeks or months would hide up to half of a retention period
		return humanize.Comma(int64(d/day)) + " days"
	}
	return strings.TrimSpace(humanize.RelTime(time.Time{}, time.Time{}.Add(d), "", ""))
}
