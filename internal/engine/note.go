package engine

import (
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/owner"
)

// The runs of an UntilDone call leave each other notes (see [owner.Note]), whose meaning is up to package
// steps. A claim stores what's known before the run, in case it crashes, and a release stores what the run
// added. A call's own note is read together with its rerun window, because a claim overwrites it.

// Notes holds the note of one UntilDone call or step. The zero value is ready for a call.
type Notes struct {
	read     owner.Note // as it was before the claim
	readRuns runHistory // the runs that preceded that read
	latest   owner.Note // while a run lasts, its mutex protects this
}

// NotesOfStep returns the Notes for a step whose claim stores n.
func NotesOfStep(n owner.Note) *Notes { return &Notes{read: n, latest: n} }

// keepsNote reports whether the engine reads the call's note, which it never does for a step.
func (e *Engine) keepsNote(c *Call) bool {
	return c.Notes != nil && e.driverKeepsBegunSteps && c.storesWindow()
}

// KeepsNote reports whether the call's note reaches its next run.
func (r *Run) KeepsNote() bool { return r.engine.keepsNote(&r.Call) }

// readNote takes the note from the record that the call is about to claim.
func (e *Engine) readNote(c *Call, record *driver.Record) {
	if e.keepsNote(c) {
		n := owner.NoteOf(record.Owner)
		*c.Notes = Notes{read: n, readRuns: runHistory{generation: record.Generation, runs: record.Attempt}, latest: n}
	}
}

// noteForClaim returns what stays true of a note if the claim's run crashes.
func noteForClaim(n owner.Note) owner.Note {
	n.CoversAllRuns = false
	return n
}

// trackSteps completes the claim of an UntilDone call or step.
func (e *Engine) trackSteps(c *Call, p *driver.ClaimParams) {
	if c.Notes == nil {
		return
	}
	p.Owner = owner.WithNote(p.Owner, noteForClaim(c.Notes.read))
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
	case before.runs == 0:
		r.Notes.latest = owner.Note{CoversAllRuns: true}
	case before != r.Notes.readRuns:
		r.Notes.latest = noteForClaim(r.Notes.read)
	}
}

// Note returns the note of the earlier runs, until [Run.SetNote] replaces it. The call must have Notes.
func (r *Run) Note() owner.Note {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Notes.latest
}

// SetNote replaces the note that's stored if the key is released. It does nothing once the run has ended.
func (r *Run) SetNote(n owner.Note) {
	_ = r.updateIfRunning(func() { r.Notes.latest = n })
}

// keepNote has the release that ends a run store the run's note.
func (e *Engine) keepNote(c *Call, release *driver.ReleaseParams) {
	switch {
	case c.Notes == nil || c.Notes.latest.IsZero():
	case c.Step != nil:
		release.KeepOwner = true
		if e.driverKeepsBegunSteps { // other drivers keep at most the claim's note
			release.Owner = owner.WithNote(c.Owner, c.Notes.latest)
		}
	case release.KeepOwner && e.keepsNote(c):
		release.Owner = owner.WithNote(owner.WithWindow(c.Owner, c.Settings.RerunWindow), c.Notes.latest)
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
