package callstate

import (
	"strings"
	"time"
)

// Owner is a record's decoded owner. The owner tells an operator who claimed a key, but idem also uses it
// for its own state, because every driver already stores it. These are its stored forms:
//
//	process 7 on web-1                   Description, from idem.WithOwner
//	CALL (idem.Note ao:1f0c9e)           Note
//	CALL (idem.RerunWindow 23h0m0s)      Window
//	CALL (idem.AfterCrash)               FollowsCrash
//	CALL (idem.WithOuterScope)           HasOuterScope
//	CALL (idem.Step)                     the role Step
//	CALL (idem.StepOn) (idem.Step)       the role TxStep
//	WithRerunWindow, first run T; CALL   the role WindowHold, and FirstRun
//	... first run T (idem.Lookup); CALL  the role LookupHold
//	idem.Later, and others               the roles in [roleNames]
//	(empty)                              a released record, or one in the first format; see [Owner.IsMissing]
//
// The forms are private, because users only supply a description and display the result. They're stored, so
// they must never change. Write a new one as "idem.Name" or as a " (idem.Name)" suffix, which a description is
// unlikely to match by chance, because [WithoutDescription] keeps only those shapes.
//
// Don't rely on an owner for anything that must survive a failure, because every claim replaces it, and
// releasing a key usually clears it. Descriptions aren't escaped, so one that's empty or imitates a form is
// mistaken for that form.
type Owner struct {
	Role Role

	// Description names the process. A step's includes its call's marks, and a role in [roleNames] has none.
	Description string

	Note Note // what the earlier runs of an UntilDone call, or attempts of its step, did

	// Window lets a tool without the call's options tell when the outcome becomes unknown. It counts from the first run.
	Window time.Duration

	// FollowsCrash means that the run before this one was interrupted. If this claim's lease expires too, the
	// call was part of two crashes in a row.
	FollowsCrash bool

	// HasOuterScope means that the call has idem.WithOuterScope, and that its key's scopes really are its own.
	// An earlier release merged equal scopes.
	HasOuterScope bool

	// FirstRun is in a hold, so that operators know how far back to search a provider's records for the effect,
	// even if they use an earlier release of the idem command. It's stored in whole seconds.
	FirstRun time.Time
}

// Role is what a claim is for.
type Role uint8

// These are the roles. Only the first three run a function.
const (
	Call   Role = iota
	Step        // the steps of earlier releases, which let an interrupted one expire, have the role Call
	TxStep      // a step of idem.StepOn

	WindowHold // makes the outcome unknown, because it's too late to run the function again
	LookupHold // likewise, but Resume keeps running the call, because it reached a step with a lookup

	SettledStep     // stores the outcome that an operator recorded for a step
	Job             // stores a job, or its last failure
	RequeuedJob     // gives a dead letter its input back
	RunNow          // makes a call due
	FormerKeyMarker // marks that a request moved from this key to another
	MergedKeyMarker // likewise for a key whose equal scopes an earlier release merged
	Doctor          // the command's test record
)

// roleNames are the whole owners of the claims that name no process.
var roleNames = [...]string{
	SettledStep:     "idem.AtStep" + stepSuffix,
	Job:             "idem.Later",
	RequeuedJob:     "idem.Retry",
	RunNow:          "idem.RunNow",
	FormerKeyMarker: "idem.WithFormerKey",
	MergedKeyMarker: "idem.WithOuterScope",
	Doctor:          "idem doctor",
}

// Owner returns the stored form of an owner that has only this role.
func (r Role) Owner() string { return Owner{Role: r}.String() }

// ParseOwner undoes [Owner.String].
func ParseOwner(stored string) (o Owner) {
	hold, text, isHold := cutHold(stored)
	if strings.Contains(text, markOpening) {
		var note, window string
		note, text = cutMark(text, noteOpening)
		window, text = cutMark(text, windowOpening)
		o.Note, o.Window = parseNote(note), parseWindow(window)
	}

	if isHold {
		o.Role, o.FirstRun = parseHold(hold)
	} else {
		o.Role, text = cutRole(text, text != stored)
	}
	if o.Role == Call || isHold {
		text, o.HasOuterScope = strings.CutSuffix(text, outerScopeSuffix)
		text, o.FollowsCrash = strings.CutSuffix(text, afterCrashSuffix)
	}
	o.Description = text
	return o
}

// cutRole returns the role of an owner that's no hold, and what's left of its text. hadMarks means that a note
// or a window was removed from it.
func cutRole(text string, hadMarks bool) (Role, string) {
	for role := SettledStep; int(role) < len(roleNames); role++ {
		if text == roleNames[role] && (!hadMarks || role == RunNow) {
			return role, ""
		}
	}
	if call, ok := strings.CutSuffix(text, txStepSuffix); ok {
		return TxStep, call
	}
	if call, ok := strings.CutSuffix(text, stepSuffix); ok {
		return Step, call
	}
	return Call, text
}

// String returns the stored form, which has at most driver.MaxOwner bytes. It shortens the description as needed.
func (o Owner) String() string {
	switch o.Role {
	case Step:
		return addNoteToStep(fit(o.Description, stepSuffix), &o.Note)
	case TxStep:
		return addNoteToStep(fit(o.Description, txStepSuffix), &o.Note)
	case WindowHold, LookupHold:
		return addHold(o.withMarks(), o.Role, o.FirstRun)
	default:
		return o.withMarks()
	}
}

// WithNote returns o with the note n, unless o is missing.
func (o Owner) WithNote(n Note) Owner {
	if !o.IsMissing() {
		o.Note = n
	}
	return o
}

// WithWindow returns o with a rerun window.
func (o Owner) WithWindow(window time.Duration) Owner {
	o.Window = window
	return o
}

// AfterCrash returns o with FollowsCrash, unless o is missing.
func (o Owner) AfterCrash() Owner {
	o.FollowsCrash = !o.IsMissing()
	return o
}

// AsHold returns the hold, with the given role, that replaces o in a record with this generation.
func (o Owner) AsHold(role Role, generation int64) Owner {
	if o.Role != Call && !o.IsHold() {
		o.Description = Owner{Role: o.Role, Description: o.Description}.String()
	}
	o.Role, o.FirstRun, o.Window = role, time.UnixMicro(generation), 0
	return o
}

// AsRunNow returns the owner of a call that was told to run now. It keeps o's note and rerun window, so that
// the call is still listed when that window ends.
func (o Owner) AsRunNow() Owner {
	n := o.Note
	n.IsWoken = !n.IsZero() // only an UntilDone call has a note
	return Owner{Role: RunNow, Window: o.Window, Note: n}
}

// IsHold reports whether the last claim was a hold, which ran nothing.
func (o Owner) IsHold() bool { return o.Role == WindowHold || o.Role == LookupHold }

// IsStep distinguishes the steps that this version stores from those of earlier releases.
func (o Owner) IsStep() bool { return o.Role == Step || o.Role == TxStep || o.Role == SettledStep }

// IsMarker reports whether the last claim was only to mark that a request moved to another key.
func (o Owner) IsMarker() bool { return o.Role == FormerKeyMarker || o.Role == MergedKeyMarker }

// StoresJob reports whether the last claim only stored a job's input.
func (o Owner) StoresJob() bool { return o.Role == Job || o.Role == RequeuedJob }

// IsMissing reports whether a record may be in the first format, which had no owners. A call that
// takes over such a record stores no owner, and its hold names no call, so that later calls still
// recognize the record.
func (o Owner) IsMissing() bool {
	hasMarks := o.FollowsCrash || o.HasOuterScope || o.Window > 0 || !o.Note.IsZero()
	return (o.Role == Call || o.IsHold()) && o.Description == "" && !hasMarks
}
