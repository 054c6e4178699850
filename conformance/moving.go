package conformance

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// movedKeySpace has characters that are special in a pattern.
const movedKeySpace = "pay*_"

// movedSpace is the key space that the cases for [driver.Mover] export and import.
type movedSpace struct {
	*suite
	driver.Mover

	now time.Time // by the store's clock, in whole seconds
}

func newMovedSpace(s *suite) *movedSpace {
	mover, _ := driver.As[driver.Mover](s.d)
	return &movedSpace{suite: s, Mover: mover, now: s.wantGranted(s.claimParams()).ClaimedAt.Truncate(time.Second)}
}

// movedKey returns the key of a wrapped function's call.
func movedKey(id string) driver.Key {
	return driver.Key{Scope: identity.JoinScope(movedKeySpace, "charge"), ID: identity.Shorten(id)}
}

// claimOfKey returns a claim whose lease outlasts the case.
func claimOfKey(k driver.Key) driver.ClaimParams {
	p := atLeastOnceClaim(severalWeeks)
	p.Key, p.Retention, p.KeepSteps = k, severalWeeks, true
	return p
}

// finished returns a call that was completed an hour ago.
func (m *movedSpace) finished(id string) driver.Entry {
	began := m.now.Add(-2 * time.Hour)
	return driver.Entry{
		Key: movedKey(id), State: driver.StateCompleted, Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver, Token: newToken(),
		Fence: began.UnixMicro() + 7, Generation: began.UnixMicro(), Attempt: 3, Format: testFormat, Owner: "its owner \xff",
		Payload: []byte("outcome \x00\xff of " + id), ClaimedAt: began.Add(time.Minute), End: m.now.Add(-time.Hour), Retention: severalWeeks,
	}
}

// pending returns a released call that has been due for an hour.
func (m *movedSpace) pending(id string) driver.Entry {
	e := m.finished(id)
	e.State, e.Payload, e.Retention, e.ResumeAt = driver.StateReleased, []byte("input of "+id), driver.RetainForever, e.End
	e.StepsKept = true
	return e
}

// finishedStepOf returns a step whose own retention is over.
func (m *movedSpace) finishedStepOf(call *driver.Entry, name string) driver.Entry {
	e := m.finished(name)
	e.Key, e.Retention = steprecord.Key(call.Key, call.Generation, identity.JoinParts(name)), driver.FenceMemory
	e.Step = &driver.StepOf{Key: call.Key, Generation: call.Generation, Name: name}
	return e
}

// manyFinished returns n finished calls.
func (m *movedSpace) manyFinished(prefix string, n int) []driver.Entry {
	entries := make([]driver.Entry, n)
	for i := range entries {
		entries[i] = m.finished(prefix + strconv.Itoa(i))
	}
	return entries
}

func (m *movedSpace) put(entries ...driver.Entry) { m.putWith(driver.ImportParams{Entries: entries}) }

func (m *movedSpace) putWith(p driver.ImportParams) {
	if err := m.tryPut(p); err != nil {
		m.Fatalf("Import returned %v", err)
	}
}

// tryPut retries a conflict, as a move does.
func (m *movedSpace) tryPut(p driver.ImportParams) error {
	err := m.Import(m.ctx, p)
	for try := 0; try < 10 && errors.Is(err, driver.ErrConflict); try++ {
		err = m.Import(m.ctx, p)
	}
	return err
}

func (m *movedSpace) export() map[driver.Key]driver.Entry { return m.exportSince(time.Time{}) }

func (m *movedSpace) exportSince(since time.Time) map[driver.Key]driver.Entry {
	entries := map[driver.Key]driver.Entry{}
	err := m.Export(m.ctx, driver.ExportParams{KeySpace: movedKeySpace, Since: since, Yield: func(e driver.Entry) error {
		entries[e.Key] = e
		return nil
	}})
	if err != nil {
		m.Fatalf("Export returned %v", err)
	}
	return entries
}

// wantEntries checks that an export includes the entries.
func (m *movedSpace) wantEntries(exported map[driver.Key]driver.Entry, entries ...driver.Entry) {
	for _, e := range entries {
		found, ok := exported[e.Key]
		if !ok {
			m.Errorf("Export left out %s", &e)
		} else if got, want := describeEntry(found), describeEntry(e); got != want {
			m.Errorf("Export returned the wrong entry:\n  got  %s\n  want %s", got, want)
		}
	}
}

// describeEntry shows what every store has to preserve.
func describeEntry(e driver.Entry) string {
	var step driver.StepOf
	if e.Step != nil && e.State == driver.StateCompleted {
		step, e.Retention = *e.Step, 0
	}
	e.Step, e.BegunStepsKept = nil, false
	e.HasSteps = e.HasSteps && e.State != driver.StateCompleted
	e.ClaimedAt, e.End, e.ResumeAt = e.ClaimedAt.UTC(), e.End.UTC(), e.ResumeAt.UTC()
	return fmt.Sprintf("%+v, step %+v", e, step)
}
