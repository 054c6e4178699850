package resume

import (
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

// NextRun returns when Resume next runs a record that it's going to run. seen must include its due time, if the
// driver has one.
//
// Resume stores a key's pause as its due time within a second or two of the last run. Until it does, the result
// lacks the part of that pause that depends on the function's settings, which no record shows.
func NextRun(seen *driver.InspectResult) time.Time {
	r, began := &seen.Record, time.UnixMicro(seen.Record.Generation)
	ended := r.CompletedAt
	if ended.IsZero() {
		ended = r.ClaimedAt
	}
	// Only a hold shows that the run which left an unknown outcome didn't crash.
	k := driver.UnfinishedKey{Record: *r, Age: ended.Sub(began), Resolved: seen.Resolved, Lapsed: !callstate.ParseOwner(r.Owner).IsHold()}
	scanner := dueKeyScanner{resumer: new(resumer), function: new(Function)}
	if pause := scanner.pauseLeft(&k); pause > 0 && ended.Add(pause).After(seen.DueAt) {
		return ended.Add(pause).UTC()
	}
	return seen.DueAt
}
