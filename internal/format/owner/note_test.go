package owner_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/owner"
)

func fullestNote() owner.Note {
	n := owner.Note{HasLookup: true, IsMixed: true, CoversAllRuns: true, HasOpenStep: true, MayHaveSent: true}
	for _, key := range []string{"a", "b", "a", "c", "d"} {
		n.AddKey(owner.HashKey(key))
	}
	return n
}

func TestNoteKeepsItsStoredForm(t *testing.T) {
	t.Parallel()
	const want = "web-1 (idem.Note klmaos:ca9781,3e23e8,2e7d2c) (idem.Step)"
	if got := owner.WithNote(owner.Step("web-1"), fullestNote()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNoteFitsBesideEveryOtherMark(t *testing.T) {
	t.Parallel()
	n := fullestNote()
	for _, description := range []string{"web-1", strings.Repeat("é", driver.MaxOwner), "web (idem." + strings.Repeat("x", 200)} {
		call := owner.WithNote(owner.WithWindow(owner.AfterCrash(owner.Call(description, true)), 23*time.Hour), n)
		if !owner.HasWindow(call) || !owner.IsAfterCrash(call) || !owner.HasOuterScope(call) || owner.IsMissing(call) {
			t.Errorf("%q lost one of its marks", call)
		}
		step := owner.WithNote(owner.TxStep(description), n)
		if !owner.IsTxStep(step) {
			t.Errorf("%q lost its mark", step)
		}

		for _, stored := range []string{call, step, owner.RunNow(call), owner.WindowHold(1, call), owner.LookupHold(1, call)} {
			if got := owner.NoteOf(stored); !reflect.DeepEqual(got, n) || len(stored) > driver.MaxOwner {
				t.Errorf("%q has the note %+v, want %+v in at most %d bytes", stored, got, n, driver.MaxOwner)
			}
			if shown := owner.ForOperators(stored); strings.Contains(shown, "idem.Note") {
				t.Errorf("operators see the note in %q", shown)
			}
		}
	}
}

func TestHoldThatGivesUpIsNoLookupHold(t *testing.T) {
	t.Parallel()
	asking := owner.LookupHold(1, "web-1")
	if given := owner.WindowHold(1, asking); !owner.IsLookupHold(asking) || owner.IsLookupHold(given) {
		t.Errorf("want only the first of %q and %q to be a lookup's hold", asking, given)
	}
}
