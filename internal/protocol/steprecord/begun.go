package steprecord

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/owner"
)

// MaxInterruptedRetention stays far below [InterruptedTxRetention], by which operators' tools recognize a
// StepOn.
const MaxInterruptedRetention time.Duration = driver.BegunStepLife

// A step's note shows that it has a lookup, but an earlier version of idem drops that note when it repeats
// the step, and some drivers can't find a note without knowing the step's name. In those cases, a marker
// shows the same. That's an empty, finished step, whose note is the step's.

// markerPrefix precedes the step's name in that of its marker. It's stored, so it must never change.
const markerPrefix = "idem.lookup "

// MarkerName returns the name of the marker for the step with this display name.
func MarkerName(step string) string { return markerPrefix + step }

// MarkedStep reverses [MarkerName]. It returns false if the name isn't a marker's.
func MarkedStep(name string) (string, bool) { return strings.CutPrefix(name, markerPrefix) }

// WithoutMarkers returns a call's finished steps without the markers.
func WithoutMarkers(finished []driver.Step) []driver.Step {
	return slices.DeleteFunc(slices.Clone(finished), func(s driver.Step) bool { return isMarker(s.Name) })
}

func isMarker(name string) bool { return strings.HasPrefix(name, markerPrefix) }

// idPrefix returns what the IDs of a call's steps begin with, before they're shortened.
func idPrefix(call driver.Key, generation int64) string {
	return identity.JoinParts(call.ID, strconv.FormatInt(generation, 10))
}

// keptIDPrefix returns the call's [idPrefix], or "" if a shortened ID wouldn't keep all of it.
func keptIDPrefix(call driver.Key, generation int64) string {
	prefix := idPrefix(call, generation)
	if !strings.HasPrefix(identity.Shorten(prefix+strings.Repeat("0", driver.MaxKeyPart)), prefix+"0") {
		return ""
	}
	return prefix
}

// FindsNotes reports whether [Begun] returns every step that this version of idem began for the call.
func FindsNotes(d driver.Driver, call driver.Key, generation int64) bool {
	_, ok := driver.As[driver.BegunStepKeeper](d)
	return ok && keptIDPrefix(call, generation) != ""
}

// Begun returns the records of a call's steps, leaving out those that no attempt got to run. The result is
// empty and partial if the driver isn't a [driver.BegunStepKeeper].
func Begun(ctx context.Context, d driver.Driver, call driver.Key, generation int64) (driver.BegunStepsResult, error) {
	keeper, ok := driver.As[driver.BegunStepKeeper](d)
	if !ok {
		return driver.BegunStepsResult{Partial: true}, nil
	}
	p := driver.BegunStepsParams{Key: call, Generation: generation, Scope: Key(call, 0, "").Scope, IDPrefix: keptIDPrefix(call, generation)}
	res, err := engine.Once(ctx, keeper.BegunSteps, p)
	res.Steps = slices.DeleteFunc(res.Steps, func(r driver.Record) bool {
		isStep := nameIn(r.Key.ID, idPrefix(call, generation)) != "" // unlike a nested call's remembered outcome
		return !isStep || r.Attempt == 0
	})
	return res, err
}

// FinishedWithMarkers returns a call's finished steps, including markers, if the driver keeps them.
func FinishedWithMarkers(ctx context.Context, d driver.Driver, call driver.Key, generation int64) ([]driver.Step, error) {
	keeper, ok := driver.As[driver.StepKeeper](d)
	if !ok {
		return nil, nil
	}
	res, err := engine.Once(ctx, keeper.Steps, driver.StepsParams{Key: call, Generation: generation})
	if errors.Is(err, errors.ErrUnsupported) { // the store's user lacks the permissions for steps
		return nil, nil
	}
	return slices.DeleteFunc(res.Steps, func(s driver.Step) bool { return s.Name == NestedOutcomeName }), err
}

// InterruptedName returns the display name of a step that began but didn't finish. It returns "" for any
// other record, such as another call's step.
func InterruptedName(step *driver.Record, call driver.Key, generation int64) string {
	name := nameIn(step.Key.ID, idPrefix(call, generation))
	if step.State == driver.StateCompleted || step.Attempt == 0 || isMarker(name) {
		return ""
	}
	return name
}

// ReachedLookup reports whether one of a call's runs began a step with a lookup.
func ReachedLookup(ctx context.Context, d driver.Driver, call driver.Key, generation int64) (bool, error) {
	if !identity.MayHaveScopes(call.Scope) { // a wrapped function's name is a scope
		return false, nil
	}
	if FindsNotes(d, call, generation) {
		begun, err := Begun(ctx, d, call, generation)
		return slices.ContainsFunc(begun.Steps, func(r driver.Record) bool { return owner.NoteOf(r.Owner).HasLookup }), err
	}
	finished, err := FinishedWithMarkers(ctx, d, call, generation)
	return slices.ContainsFunc(finished, func(s driver.Step) bool { return isMarker(s.Name) }), err
}
