package idemmongo

import (
	"bytes"
	"fmt"
	"math/rand/v2"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
)

// layout is the version of the fields of a record.
const layout = 1

// The names of the fields that commands refer to.
const (
	fieldID         = "_id"
	fieldScope      = "_id.scope"
	fieldRevision   = "revision"
	fieldState      = "state"
	fieldGeneration = "generation"
	fieldEnd        = "end"
	fieldDeleteAt   = "deleteAt"
	fieldResumeAt   = "resumeAt"
	fieldReviewAt   = "reviewAt"
	fieldStepOf     = "step.of"
)

// recordID is the _id of a record. All text of callers is stored as binary data, so it need not be UTF-8, no collation
// applies to it, and the server never takes it for an expression.
type recordID struct {
	Scope []byte `bson:"scope"`
	ID    []byte `bson:"id"`
}

func idOf(k driver.Key) recordID { return recordID{Scope: []byte(k.Scope), ID: []byte(k.ID)} }

func (id recordID) key() driver.Key { return driver.Key{Scope: string(id.Scope), ID: string(id.ID)} }

// record is the document of a key.
type record struct {
	ID       recordID `bson:"_id"`
	Layout   int      `bson:"layout"`
	Format   int      `bson:"format"`
	Revision int64    `bson:"revision"` // random, never 0, and different after each write

	State      driver.State     `bson:"state"` // as last written; see current
	Guarantee  driver.Guarantee `bson:"guarantee"`
	OnLapse    driver.OnLapse   `bson:"onLapse"`
	Token      []byte           `bson:"token,omitempty"`
	Owner      []byte           `bson:"owner,omitempty"`
	Fence      int64            `bson:"fence"`
	Generation int64            `bson:"generation"`
	Attempt    int              `bson:"attempt"`

	Fingerprint []byte `bson:"fingerprint,omitempty"`
	Input       []byte `bson:"input,omitempty"`
	Outcome     []byte `bson:"outcome,omitempty"`

	TookOver  bool  `bson:"tookOver,omitempty"`  // see [driver.ClaimResult]
	StepsKept bool  `bson:"stepsKept,omitempty"` // see [driver.ClaimResult]
	Resolved  bool  `bson:"resolved,omitempty"`  // see [driver.UnfinishedKey]
	HasSteps  bool  `bson:"hasSteps,omitempty"`
	Step      *step `bson:"step,omitempty"` // set if the record is that of a finished step

	ClaimedAt instant `bson:"claimedAt"`
	End       instant `bson:"end"` // of the lease; if the record is not claimed, of the claim. The retention begins here.
	Retention millis  `bson:"retention"`
	Tombstone millis  `bson:"tombstone,omitempty"`

	// Each of these has an index, and is left out if the time never comes.
	DeleteAt instant `bson:"deleteAt,omitempty"` // when the server deletes the record
	ResumeAt instant `bson:"resumeAt,omitempty"` // when Unfinished returns the key
	ReviewAt instant `bson:"reviewAt,omitempty"` // when purgeSteps looks at the step; below 0: see erase.go

	now instant // when the record was read
}

func newRevision() int64 { return rand.Int64() | 1 } //nolint:gosec // it only has to differ from the last one

// The fields of a reading, which is what the server returns for a record; see [request.withClock].
const (
	readingRecord = "record"
	readingNow    = "now"
)

// decode returns the record of a reading.
func decode(reading bson.Raw) (*record, error) {
	document, _ := reading.Lookup(readingRecord).DocumentOK()
	if version, _ := document.Lookup("layout").AsInt64OK(); version > layout {
		return nil, driver.ErrNewerFormat
	}

	r := new(record)
	if err := bson.Unmarshal(document, r); err != nil {
		return nil, fmt.Errorf("%w: a field has the wrong type", driver.ErrCorrupt) // err can quote the value
	}
	if !r.whole() {
		return nil, fmt.Errorf("%w: a field is missing or out of range", driver.ErrCorrupt)
	}

	// The server may have read its clock before another call wrote the record.
	r.now = max(instantIn(reading, readingNow), r.ClaimedAt)
	if r.State != driver.StateClaimed {
		r.now = max(r.now, r.End)
	}
	return r, nil
}

// instantIn returns the value of a field, or 0 if it is not a time.
func instantIn(document bson.Raw, name string) instant {
	t, _ := document.Lookup(name).DateTimeOK()
	return instant(t)
}

// whole reports whether the record has all that its state needs.
func (r *record) whole() bool {
	if r.Layout != layout || r.Format < 1 || r.Revision == 0 || r.Fence <= 0 || r.End <= 0 || r.Retention < 0 || r.Tombstone < 0 {
		return false
	}
	switch r.State {
	case driver.StateClaimed:
		return r.OnLapse == driver.TakeOver || r.OnLapse == driver.Uncertain && r.Retention > 0
	case driver.StateCompleted:
		return len(r.Outcome) > 0 && r.Retention > 0
	case driver.StateUncertain:
		return r.Retention > 0
	default:
		return r.State == driver.StateReleased
	}
}

// ownedBy reports whether there is a record, and it has the token.
func (r *record) ownedBy(t driver.Token) bool { return r != nil && bytes.Equal(r.Token, t[:]) }

// current returns the state that the record had when it was read, and the end of that state. The state is 0 if the
// retention and the tombstone are over.
func (r *record) current() (state driver.State, until instant) {
	retained := after(r.End, r.Retention)
	buried := after(retained, r.Tombstone)

	switch {
	case r.Step != nil:
		return r.State, never
	case r.State == driver.StateClaimed && (r.now < r.End || r.OnLapse == driver.TakeOver):
		return driver.StateClaimed, r.End
	case r.now >= buried:
		return 0, never
	case r.now >= retained:
		return driver.StateExpired, buried
	case r.State == driver.StateClaimed:
		return driver.StateUncertain, retained
	}
	return r.State, retained
}

// seal prepares a changed record for being written.
func (r *record) seal() {
	r.Layout = layout
	r.Revision = newRevision()

	r.DeleteAt = max(after(after(r.End, r.Retention), r.Tombstone), after(r.End, fenceMemory))
	resumable := r.State == driver.StateClaimed && r.OnLapse == driver.TakeOver && len(r.Input) > 0
	if r.DeleteAt == never || r.Step != nil || resumable {
		r.DeleteAt = 0
	}
	r.planErasing()
}

// setUnfinished sets whether [Store.Unfinished] returns the key from r.End on. It never returns a key without an input.
func (r *record) setUnfinished(unfinished bool) {
	r.ResumeAt = 0
	if unfinished && len(r.Input) > 0 {
		r.ResumeAt = r.End
	}
}
