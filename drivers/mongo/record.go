package idemmongo

import (
	"math/rand/v2"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// layoutVersion is the version of a record's document layout.
const layoutVersion = 1

// These are the field names that commands refer to.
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

// recordID is a record's _id. Text from callers is stored as binary data, so it doesn't have to be
// UTF-8, no collation applies to it, and the server never mistakes it for an expression.
type recordID struct {
	Scope []byte `bson:"scope"`
	ID    []byte `bson:"id"`
}

func recordIDOf(k driver.Key) recordID { return recordID{Scope: []byte(k.Scope), ID: []byte(k.ID)} }

func (id recordID) key() driver.Key { return driver.Key{Scope: string(id.Scope), ID: string(id.ID)} }

// stored is a record as a MongoDB document. [record.Record] explains most of its fields.
type stored struct {
	ID       recordID `bson:"_id"`
	Layout   int      `bson:"layout"`
	Format   int      `bson:"format"`
	Revision int64    `bson:"revision"` // random, never 0, and different after each write

	State      driver.State     `bson:"state"`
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

	TookOver  bool  `bson:"tookOver,omitempty"`
	StepsKept bool  `bson:"stepsKept,omitempty"`
	Resolved  bool  `bson:"resolved,omitempty"`
	HasSteps  bool  `bson:"hasSteps,omitempty"`
	Step      *step `bson:"step,omitempty"` // set only for a finished step

	ClaimedAt serverTime  `bson:"claimedAt"`
	End       serverTime  `bson:"end"`
	Retention record.Span `bson:"retention"`
	Tombstone record.Span `bson:"tombstone,omitempty"`

	// Each of these fields has an index, and is omitted if the event will never happen.
	DeleteAt serverTime `bson:"deleteAt,omitempty"` // when the server deletes the record
	ResumeAt serverTime `bson:"resumeAt,omitempty"` // when Unfinished returns the key
	ReviewAt serverTime `bson:"reviewAt,omitempty"` // when purgeSteps checks the step, or the negated time to erase the outcome; see erase.go
}

// recordSnapshot is a key's record as it was read, along with the server's clock. If the key has no
// document, the record is zero.
type recordSnapshot struct {
	record.Record
	clock record.Clock

	id       recordID
	revision int64
	step     *step
	reviewAt serverTime

	mayFollowOwnWrite     bool // this call may have changed the record before another one did
	followsUncountedWrite bool // also true after a write that only timed out, which a router's shard may have made
}

// newEmptySnapshot returns the snapshot for a key without a document. Its clock reads 0, so every
// time in a record built from it is an offset from now. [stored.timeFieldExprs] has the server add
// its own time to those offsets.
func newEmptySnapshot(k driver.Key) *recordSnapshot {
	return &recordSnapshot{id: recordIDOf(k), clock: clockAt(0)}
}

func newRevision() int64 { return rand.Int64() | 1 } //nolint:gosec // a revision only has to differ from the previous revision

// These are the fields of a raw snapshot, the document in which the server returns a record along
// with its own time. See [queryRunner.clockProjection].
const (
	snapshotFieldRecord = "record"
	snapshotFieldNow    = "now"
)

// decodeSnapshot decodes a document produced by [queryRunner.clockProjection].
func decodeSnapshot(rawSnapshot bson.Raw) (*recordSnapshot, error) {
	document, _ := rawSnapshot.Lookup(snapshotFieldRecord).DocumentOK()
	if version, _ := document.Lookup("layout").AsInt64OK(); version > layoutVersion {
		return nil, driver.ErrNewerFormat
	}

	var d stored
	if err := bson.Unmarshal(document, &d); err != nil {
		return nil, errs.Wrapf(driver.ErrCorrupt, "corrupt record: a field has the wrong type") // omit err, which can quote the value
	}
	e := &recordSnapshot{Record: d.record(), id: d.ID, revision: d.Revision, step: d.Step, reviewAt: d.ReviewAt}
	lacksOutcome := d.State == driver.StateCompleted && len(d.Outcome) == 0 // see erasedOutcome
	if d.Layout != layoutVersion || d.Revision == 0 || lacksOutcome || !e.Valid() {
		return nil, errs.Wrapf(driver.ErrCorrupt, "corrupt record: a field is missing or out of range")
	}

	// The server may have read its clock before another call wrote the record.
	now := max(timeField(rawSnapshot, snapshotFieldNow), d.ClaimedAt)
	if d.State != driver.StateClaimed {
		now = max(now, d.End)
	}
	e.clock = clockAt(now)
	return e, nil
}

func (d *stored) record() record.Record {
	r := record.Record{
		Fence:       d.Fence,
		Generation:  d.Generation,
		Attempt:     record.Clamp(d.Attempt),
		Format:      record.Clamp(d.Format),
		Owner:       string(d.Owner),
		Fingerprint: d.Fingerprint,
		Payload:     d.Input,
		ClaimedAt:   record.Time(d.ClaimedAt),
		End:         record.Time(d.End),
		Retention:   d.Retention,
		Tombstone:   d.Tombstone,
		ResumeAt:    record.Time(d.ResumeAt),
		State:       d.State,
		Guarantee:   d.Guarantee,
		OnLapse:     d.OnLapse,
		TookOver:    d.TookOver,
		StepsKept:   d.StepsKept,
		Resolved:    d.Resolved,
		HasSteps:    d.HasSteps,
		Pinned:      d.Step != nil,
	}
	if len(d.Token) == len(r.Token) {
		r.Token = driver.Token(d.Token)
	}
	if d.State == driver.StateCompleted {
		r.Payload = d.Outcome
	}
	return r
}

// encode returns the document that replaces the snapshot's record with r. The document has a new
// revision.
func (e *recordSnapshot) encode(r *record.Record) *stored {
	d := &stored{
		ID:          e.id,
		Layout:      layoutVersion,
		Format:      int(r.Format),
		Revision:    newRevision(),
		State:       r.State,
		Guarantee:   r.Guarantee,
		OnLapse:     r.OnLapse,
		Owner:       []byte(r.Owner),
		Fence:       r.Fence,
		Generation:  r.Generation,
		Attempt:     int(r.Attempt),
		Fingerprint: r.Fingerprint,
		Input:       r.Input(),
		Outcome:     r.Outcome(),
		TookOver:    r.TookOver,
		StepsKept:   r.StepsKept,
		Resolved:    r.Resolved,
		HasSteps:    r.HasSteps,
		ClaimedAt:   serverTime(r.ClaimedAt),
		End:         serverTime(r.End),
		Retention:   r.Retention,
		Tombstone:   r.Tombstone,
		DeleteAt:    serverTimeOrZero(r.DeleteAt(e.clock)),
		ResumeAt:    serverTime(r.ResumeAt),
	}
	if token := r.Token; token != (driver.Token{}) {
		d.Token = token[:]
	}
	if r.State == driver.StateCompleted && d.Outcome == nil {
		d.Outcome = []byte(erasedOutcome)
	}

	switch {
	case r.Pinned:
		d.Step = e.step
		d.ReviewAt = serverTimeOrZero(r.End.Add(max(r.Retention, e.clock.Span(driver.FenceMemory))))
	case string(d.Outcome) != erasedOutcome:
		d.ReviewAt = -serverTimeOrZero(r.EraseAt())
	}
	return d
}
