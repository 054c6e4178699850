package call

import (
	"context"
	"slices"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/owner"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// A deployment can change an UntilDone function while its calls are pending. To keep the new code from
// repeating or hiding what the old code did, the call and each of its steps have an [owner.Note], which
// says which keys they asked for and whether they have a lookup.

// runNotes is what one run of an UntilDone function has learned. The [stepTracker]'s mutex protects its
// fields, apart from the last two, which never change.
type runNotes struct {
	call     owner.Note
	steps    map[stepPath]owner.Note
	reached  map[stepPath]reachedStep // only in a rerun
	keys     map[string]bool          // the hashes of all the keys that this run asked for
	running  int                      // how many steps are running
	lookups  int                      // how many of those have a lookup
	ordinary int                      // how many attempts of steps without a lookup haven't succeeded

	usesFormerKey bool  // a step with a lookup may send a key from the function's own Attempt
	haltedBy      error // see [stepRunner.haltUnlessInStep]

	missesRun bool // the earlier note didn't cover all runs

	// earlierSteps reads the call's begun steps once, and returns them by their keys.
	earlierSteps func() (map[driver.Key]driver.Record, error)
}

// beginRun prepares for a run of an UntilDone function. Call [stepRunner.endRun] once that returns.
func (r stepRunner) beginRun(ctx context.Context) {
	call := r.run.Note()
	missesRun := !call.CoversAllRuns
	if missesRun { // a run crashed, or had an earlier version of idem
		call.HasOpenStep, call.HasLookup = true, true
	}
	if r.run.FoundNotRun {
		call.Keys, call.HasMoreKeys, call.MayHaveSent = nil, false, false
	}
	call.CoversAllRuns = false
	r.run.SetNote(call)

	n := &runNotes{call: call, missesRun: missesRun, steps: map[stepPath]owner.Note{}}
	n.earlierSteps = sync.OnceValues(func() (map[driver.Key]driver.Record, error) {
		begun, err := steprecord.Begun(ctx, r.call.Op.Driver, r.run.Key, r.run.Generation)
		byKey := make(map[driver.Key]driver.Record, len(begun.Steps))
		for _, step := range begun.Steps {
			byKey[step.Key] = step
		}
		return byKey, err
	})

	r.call.steps.mu.Lock()
	defer r.call.steps.mu.Unlock()
	r.call.steps.notes = n
}

// endRun completes the note for the call's next run. It's needed only if the function failed.
func (r stepRunner) endRun() {
	if !r.run.KeepsNote() {
		return
	}
	hidesRun := r.call.steps.notes.missesRun && !r.run.FoundNotRun && !r.call.steps.askedForKey() && !r.earlierRunBeganStep()
	hasOpenLookup := r.call.steps.hasOpenLookup(r.run)

	r.call.steps.mu.Lock()
	n := r.call.steps.notes
	n.call.CoversAllRuns = true
	n.call.HasOpenStep = n.call.HasOpenStep || n.ordinary > 0
	n.call.HasLookup = n.call.HasLookup || hasOpenLookup
	n.call.MayHaveSent = n.call.MayHaveSent || hidesRun
	call := n.call
	r.call.steps.mu.Unlock()
	r.run.SetNote(call)
}

// earlierRunBeganStep is false if the store can't tell.
func (r stepRunner) earlierRunBeganStep() bool {
	own := map[driver.Key]bool{}
	for p, step := range r.call.steps.reachedSteps() {
		if step.isEarlier {
			return true
		}
		own[p.recordKey()] = true
	}
	begun, _ := r.call.steps.notes.earlierSteps()
	for key := range begun {
		if !own[key] {
			return true
		}
	}
	return false
}

// addKey notes that the step p, or the function itself, asked for the key with this hash.
func (n *runNotes) addKey(p stepPath, hash string) {
	if n.keys == nil {
		n.keys = map[string]bool{}
	}
	n.keys[hash] = true
	// Whatever the function now reports comes from a provider that it asked.
	n.call.MayHaveSent = false

	switch step := n.steps[p]; {
	// A step may use the function's own Attempt, and later runs that replay it don't ask again.
	case p.names == "" && n.running == 0:
		n.call.AddKey(hash)
	case p.names == "":
		n.usesFormerKey = n.usesFormerKey || n.lookups > 0
	case !step.HasLookup:
		step.AddKey(hash)
		n.steps[p] = step
	}
}

// mayHaveSentFormerKey reports whether a lookup uses a key from outside of steps, which a version of the
// function without that step may have sent too. step is the lookup's note.
func (t *stepTracker) mayHaveSentFormerKey(step *owner.Note) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.notes.usesFormerKey && (step.MayHaveSent || len(t.notes.call.Keys) > 0)
}

func (t *stepTracker) askedForKey() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.notes.keys) > 0
}

// countAsked returns how many of these hashes belong to keys that this run asked for.
func (t *stepTracker) countAsked(hashes []string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(hashes), func(hash string) bool { return !t.notes.keys[hash] }))
}

func (t *stepTracker) callNote() owner.Note {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.notes.call
}

// noteOf returns the note to store with the step p.
func (t *stepTracker) noteOf(p stepPath) owner.Note {
	n, _ := t.findNote(p)
	return n
}

// engineNotes returns the notes for a step's call, or nil unless the function is UntilDone.
func (r stepRunner) engineNotes(step stepPath) *engine.Notes {
	if r.run.Notes == nil {
		return nil
	}
	return engine.NotesOfStep(r.call.steps.noteOf(step))
}

// findNote returns false unless this run already attempted the step.
func (t *stepTracker) findNote(p stepPath) (owner.Note, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, ok := t.notes.steps[p]
	return n, ok
}

func (t *stepTracker) setNote(p stepPath, n owner.Note) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notes.steps[p] = n
}

// attempt runs or replays a step. In an UntilDone function, it also keeps the notes.
func (r stepRunner) attempt(ctx context.Context, step stepPath, body anyTask, kind stepKind) (stepAnswer, error) {
	switch {
	case r.run.Notes == nil:
		return r.runOnRecord(ctx, step, body, engine.PolicyRelease, kind)
	case kind != lookedUpStep:
		r.call.steps.setNote(step, r.noteOfOrdinaryStep(step))
	case r.lookup.postponedBy != nil:
		return stepAnswer{}, r.lookup.postponedBy
	default:
		r.call.steps.setNote(step, r.lookup.note)
	}

	r.call.steps.countAttempt(kind, 1)
	defer r.call.steps.countAttempt(kind, -1)
	a, err := r.runOnRecord(ctx, step, body, engine.PolicyRelease, kind)
	r.call.steps.noteReached(step, kind, &a, err)
	if kind == lookedUpStep {
		r.lookup.began = a.Ran
	}
	return a, err
}

// noteOfOrdinaryStep carries over the keys of the step's earlier attempts, because its claim overwrites
// them. If the store can't return them, they're lost, as they are after an earlier version's claim.
func (r stepRunner) noteOfOrdinaryStep(step stepPath) owner.Note {
	n, isRetry := r.call.steps.findNote(step)
	if call := r.call.steps.callNote(); !isRetry && r.run.FollowsRun() && (call.HasOpenStep || call.HasLookup) {
		begun, _ := r.call.steps.notes.earlierSteps()
		n = owner.NoteOf(begun[step.recordKey()].Owner)
	}
	n.IsMixed = n.HasLookup // a rollback removed the step's lookup
	return n
}

// countAttempt takes 1 when an attempt begins, and -1 when it ends.
func (t *stepTracker) countAttempt(kind stepKind, change int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notes.running += change
	switch {
	case kind == lookedUpStep:
		t.notes.lookups += change
	case change > 0: // [stepTracker.noteReached] subtracts it again if the step has an outcome
		t.notes.ordinary++
	}
}
