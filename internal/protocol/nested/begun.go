package nested

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// Before a nested payment begins, its caller writes an empty step note. The store lists a call's notes by their
// IDs, so everything that a later run needs to know is in the ID, which has only hashes.

// begunPrefix begins the ID of such a note. It's stored, so it must never change, and neither must a [Place].
const begunPrefix = "begun-"

// Begun says that one of a call's runs may have begun a nested call.
type Begun struct {
	Call  string // from [Memory.Hash]
	Place Place
}

// Place tells where in its caller a nested call began.
type Place string

// These are the places outside of steps.
const (
	Called   Place = "call"
	Enqueued Place = "job"
)

// InStep returns the place of a call or job that began in the step with these names.
func InStep(names string) Place {
	sum := sha256.Sum256([]byte(names))
	return Place(hex.EncodeToString(sum[:8]))
}

// RememberBegun stores the note, unless it exists.
func (m Memory) RememberBegun(ctx context.Context, b Begun) error {
	key := m.keyWithID(begunPrefix + b.Call + "-" + string(b.Place))
	stored, err := m.Format.Seal(key, new(Copy).encode())
	if err != nil {
		return err
	}
	m.Run.UseStepNote(key)
	return m.Run.PutStepNote(ctx, &engine.StepNote{
		Key: key, ListedName: steprecord.NestedOutcomeName, Stored: stored, IsCurrent: func([]byte) bool { return true },
	})
}

// AsBegun reads an entry in a call's list of steps. It returns false unless [Memory.RememberBegun] stored that entry.
func AsBegun(listed *driver.Step) (Begun, bool) {
	id, hasPrefix := strings.CutPrefix(listed.Key.ID, begunPrefix)
	call, place, _ := strings.Cut(id, "-")
	return Begun{Call: call, Place: Place(place)}, hasPrefix && listed.Name == steprecord.NestedOutcomeName
}
