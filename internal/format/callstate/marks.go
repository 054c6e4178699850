package callstate

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

const (
	markOpening   = " (idem."
	noteOpening   = markOpening + "Note "
	windowOpening = markOpening + "RerunWindow " // [driver.Record.CheckWindow] reads it too

	afterCrashSuffix = " (idem.AfterCrash)"
	outerScopeSuffix = " (idem.WithOuterScope)"
	stepSuffix       = " (idem.Step)"
	txStepSuffix     = " (idem.StepOn)" + stepSuffix

	holdPrefix    = "WithRerunWindow, first run "
	holdSeparator = "; "
	// This isn't part of the call's owner, so a hold that any version places when it gives up doesn't inherit it.
	lookupHoldMark = " (idem.Lookup)"
)

// withMarks returns o's name or description, followed by its marks. If the fullest note leaves no room for the
// rest, it leaves out the crash, as a hold does, and then the note's keys.
func (o Owner) withMarks() string {
	var note, opening, window, closing string
	if !o.Note.IsZero() {
		note = o.Note.mark()
	}
	if o.Window > 0 {
		opening, window, closing = windowOpening, o.Window.String(), ")"
	}
	name, suffixes := roleNames[o.Role], callSuffixes(o.FollowsCrash, o.HasOuterScope)
	switch room := driver.MaxOwner - len(note) - len(opening) - len(window) - len(closing) - len(suffixes); {
	case room >= len(name):
		return shorten(cmp.Or(name, o.Description), room) + note + opening + window + closing + suffixes
	case o.FollowsCrash:
		o.FollowsCrash = false
	case len(o.Note.Keys) > 0:
		o.Note.Keys, o.Note.HasMoreKeys, o.Note.Caller = nil, true, ""
	default: // only a description that imitates a note can get here
		o.Note = Note{}
	}
	return o.withMarks()
}

// fit appends suffix to as much of text as leaves room for it.
func fit(text, suffix string) string { return shorten(text, driver.MaxOwner-len(suffix)) + suffix }

// shorten cuts the end of text, without splitting a character.
func shorten(text string, room int) string {
	if len(text) > room {
		return strings.ToValidUTF8(text[:room], "")
	}
	return text
}

func callSuffixes(followsCrash, hasOuterScope bool) string {
	switch {
	case followsCrash && hasOuterScope:
		return afterCrashSuffix + outerScopeSuffix
	case followsCrash:
		return afterCrashSuffix
	case hasOuterScope:
		return outerScopeSuffix
	}
	return ""
}

// parseWindow returns 0 if there's no mark, or a description only imitates one.
func parseWindow(text string) time.Duration {
	if text == "" {
		return 0
	}
	window, _ := time.ParseDuration(text)
	return max(window, 0)
}

// addNoteToStep puts the note ahead of the marks of the step's call, which are part of its description.
func addNoteToStep(step string, n *Note) string {
	if n.IsZero() {
		return step
	}
	note := n.mark()
	// The real marks always leave room for a note, unlike a description that imitates one.
	earliest := min(max(len(step)+len(note)-driver.MaxOwner, 0), len(step))
	rest, _, _ := strings.Cut(step[earliest:], markOpening)
	description := step[:earliest+len(rest)]
	return fit(description, note+step[len(description):])
}

func addHold(call string, role Role, firstRun time.Time) string {
	hold := holdPrefix + firstRun.UTC().Format(time.RFC3339)
	if role == LookupHold {
		hold += lookupHoldMark
	}
	if call == "" {
		return hold
	}
	hold += holdSeparator
	if len(hold)+len(call) > driver.MaxOwner && strings.Contains(call, noteOpening) { // make room for the whole note
		call = strings.Replace(call, afterCrashSuffix, "", 1)
	}
	// Unlike fit, cut the start of the call's owner, because its end has the marks.
	excess := max(len(hold)+len(call)-driver.MaxOwner, 0)
	return hold + strings.ToValidUTF8(call[excess:], "")
}

// cutHold splits an owner into the text of its hold, if it has one, and the rest.
func cutHold(owner string) (hold, call string, isHold bool) {
	rest, isHold := strings.CutPrefix(owner, holdPrefix)
	if !isHold {
		return "", owner, false
	}
	hold, call, _ = strings.Cut(rest, holdSeparator)
	if strings.HasPrefix(call, markOpening[1:]) { // addHold cut the mark's space, so the separator's stands in for it
		call = rest[len(rest)-len(call)-1:]
	}
	return hold, call, true
}

func parseHold(hold string) (Role, time.Time) {
	text, hasLookup := strings.CutSuffix(hold, lookupHoldMark)
	firstRun, _ := time.Parse(time.RFC3339, text) // it's only for display
	if hasLookup {
		return LookupHold, firstRun
	}
	return WindowHold, firstRun
}

// cutMark returns the text inside the last mark with this opening, and the owner without that mark.
func cutMark(owner, opening string) (inside, rest string) {
	description, mark, found := strings.CutLast(owner, opening)
	if !found {
		return "", owner
	}
	inside, suffixes, _ := strings.Cut(mark, ")")
	return inside, description + suffixes
}

func withoutMark(owner, opening string) string {
	_, rest := cutMark(owner, opening)
	return rest
}

var ownMarksPattern = regexp.MustCompile(`^idem\.\w+$|( \(idem\.\w+\))+$`)

// WithoutDescription returns a stored owner's name or final suffixes. idemtest saves only those in its files,
// because the rest may name the developer's machine.
func WithoutDescription(stored string) string { return ownMarksPattern.FindString(stored) }
