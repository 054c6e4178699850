package engine

import (
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/owner"
)

// The runs of an UntilDone call leave each other notes (see [owner.Note]), whose meaning is up to package
// steps. A claim stores what's known before the run, in case it crashes, and a release stores what the run
// added. A call's own note is read together with its rerun window, because a claim overwrites it.

// earlierRuns is a call's note, along with the runs that it describes.
type earlierRuns struct {
	runHistory

	note owner.Note
}

// keepsNote reports whether a call that isn't a step has a note.
func (e *Engine) keepsNote(c *Call) bool {
	return c.UntilDone && e.driverKeepsBegunSteps && c.storesWindow()
}

// KeepsNote reports whether the run's note reaches the next run.
func (r *Run) KeepsNote() bool { return r.engine.keepsNote(&r.Call) }

// readNote takes the note from the record that the call is about to claim.
func (e *Engine) readNote(c *Call, record *driver.Record) {
	if !e.keepsNote(c) {
		return
	}
	c.earlier = earlierRuns{runHistory{generation: record.Generation, runs: record.Attempt}, owner.NoteOf(record.Owner)}
	c.Note = noteForClaim(c.earlier.note)
}

// noteForClaim returns what stays true of a note after another run began.
func noteForClaim(n owner.Note) owner.Note {
	n.CoversAllRuns = false
	return n
}

// trackSteps completes the claim of an UntilDone call or step.
func (e *Engine) trackSteps(c *Call, p *driver.ClaimParams) {
	p.Owner = owner.WithNote(p.Owner, c.Note)
	if e.driverKeepsBegunSteps {
		p.Step = c.Step
		p.KeepBegunSteps = c.Step == nil
	}
}

// recallEarlierRuns compares what the call read with the claim that it was granted, because other runs may
// have come between the two. withoutEffect is the history that someone resolved as not run, or zero.
func (r *Run) recallEarlierRuns(granted *driver.ClaimResult, withoutEffect runHistory) {
	before := historyBefore(granted)
	r.FoundNotRun = before.runs > 0 && before == withoutEffect
	switch {
	case !r.KeepsNote():
		r.EarlierNote = r.Note
	case before.runs == 0:
		r.EarlierNote = owner.Note{CoversAllRuns: true}
	case before == r.earlier.runHistory:
		r.EarlierNote = r.earlier.note
	default:
		r.EarlierNote = r.Note
	}
	r.note = r.EarlierNote
}

// SetNote replaces the note that's stored if the key is released. It does nothing once the run has ended.
func (r *Run) SetNote(n owner.Note) {
	_ = r.updateIfRunning(func() { r.note = n })
}

// keepNote has a release store the run's note.
func (e *Engine) keepNote(c *Call, release *driver.ReleaseParams, n owner.Note) {
	switch {
	case n.IsZero():
	case c.Step != nil:
		release.KeepOwner = true
		if e.driverKeepsBegunSteps { // other drivers keep at most the claim's note
			release.Owner = owner.WithNote(c.Owner, n)
		}
	case release.KeepOwner:
		release.Owner = owner.WithNote(owner.WithWindow(c.Owner, c.Settings.RerunWindow), n)
	}
}

// AwaitFinding is like [Run.RefuseStep], for a doubt that "not run" would settle. If the function fails,
// the key also gets a hold, so that the next run can recognize that finding (see window.go).
func (r *Run) AwaitFinding() {
	_ = r.updateIfRunning(func() {
		r.state.stepOutcomeUnknown = true
		r.awaitsFinding = true
	})
}
