package idemmove

import (
	"encoding/binary"
	"hash/maphash"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/diskmap"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/engine"
)

var (
	seed   = maphash.MakeSeed()
	millis = record.Clock{Unit: time.Millisecond} // the coarsest unit of any store
)

// summary is what a move remembers of an entry, to compare it with a later read or with the other store.
type summary struct {
	digest int64 // of what every store preserves
	link   int64 // the digest of a finished step's call and name, or 0

	fence, generation int64
	claimedAt, end    record.Time
	changesAt         record.Time // when the store may erase or delete the record
	resumeAt          record.Time // a process that's refused can still postpone a key

	isStep      bool // or a commit mark
	isOpen      bool // neither completed nor forgotten
	isForgotten bool
	hasOutcome  bool // a known or unknown one
	hasSteps    bool
}

func (s *summary) numbers() [8]*int64 {
	return [...]*int64{
		&s.digest, &s.link, &s.fence, &s.generation, (*int64)(&s.claimedAt), (*int64)(&s.end), (*int64)(&s.changesAt), (*int64)(&s.resumeAt),
	}
}

func (s *summary) flags() [5]*bool {
	return [...]*bool{&s.isStep, &s.isOpen, &s.isForgotten, &s.hasOutcome, &s.hasSteps}
}

// isCopiedAs reports whether the other store needs no write. A step's digest lacks its retention, which a run may renew.
func (s *summary) isCopiedAs(other *summary) bool {
	return other != nil && s.digest == other.digest && (s.link == 0 || s.link == other.link) &&
		s.resumeAt == other.resumeAt && (other.hasSteps || !s.hasSteps) && other.changesAt >= s.changesAt
}

// needsStepsRewritten reports whether s is an unfinished call whose copy is missing or may expire before the given
// time. The other store may then have started the expiry of its steps, which no export shows.
func (s *summary) needsStepsRewritten(copied *summary, until record.Time) bool {
	return s.isOpen && s.hasSteps && (copied == nil || !copied.isOpen || copied.generation != s.generation || copied.changesAt <= until)
}

// exportedSince returns the latest [driver.ExportParams.Since] that includes the entry.
func (s *summary) exportedSince() record.Time {
	if s.isOpen || s.isForgotten {
		return record.Never
	}
	return s.end
}

// normalize reduces a record to what every store preserves.
func (m *move) normalize(e *driver.Entry) {
	if e.State == driver.StateReleased && e.Retention <= 0 {
		*e = forgotten(e.Key, e.Fence, e.End)
	}
	isCompleted := e.State == driver.StateCompleted
	switch {
	case !isCompleted:
		e.Step = nil
	// The commit record of another alias's StepOn. The new store can't see when that call ends.
	case e.Step != nil && !m.space.Has(e.Step.Key.Scope):
		e.Step, e.Retention = nil, driver.RetainForever
	// An expired outcome must not reappear.
	case e.Step == nil && millis.TimeOf(e.End).Add(millis.Span(e.Retention)) <= millis.TimeOf(m.start):
		e.Payload = nil
	}
	e.TookOver = e.TookOver && e.State == driver.StateClaimed
	e.StepsKept = e.StepsKept && !isCompleted && e.Tombstone == 0
	e.HasSteps = e.HasSteps && !isCompleted
	e.Resolved = e.Resolved && (e.State == driver.StateClaimed && e.Tombstone == 0 || e.State == driver.StateReleased)
}

// summarize also normalizes e.
func (m *move) summarize(e *driver.Entry) summary {
	if e.CommitMark {
		return summary{digest: 1, generation: e.Generation, end: millis.TimeOf(e.End), changesAt: record.Never, isStep: true}
	}
	m.normalize(e)
	r, isCompleted := moving.ToRecord(e, millis), e.State == driver.StateCompleted
	s := summary{
		fence: e.Fence, generation: e.Generation, claimedAt: r.ClaimedAt, end: r.End, changesAt: r.DeleteAt(millis), resumeAt: r.ResumeAt,
		isStep: e.Step != nil || m.space.HasSteps(e.Key.Scope), isOpen: !isCompleted && !r.Forgotten(), isForgotten: r.Forgotten(),
		hasOutcome: isCompleted || e.State == driver.StateUncertain, hasSteps: e.HasSteps,
	}
	switch {
	case e.Step != nil:
		link := *e.Step
		link.Name = link.Name[:min(len(link.Name), driver.MaxKeyPart)]
		s.link, s.changesAt = digestOf(link), record.Never
	case r.Outcome() != nil:
		s.changesAt = r.End.Add(r.Retention)
	}
	if s.isStep && isCompleted { // each store has its own way to let the steps of a finished call expire
		r.Retention = 0
	}
	s.digest = digestOf(struct {
		numbers [11]int64
		flags   [4]bool
		token   driver.Token
		owner   string
		bytes   [2]uint64
	}{
		[...]int64{
			int64(e.State), int64(e.Guarantee), int64(e.OnLapse), e.Fence, e.Generation, int64(e.Attempt), int64(e.Format),
			int64(r.ClaimedAt), int64(r.End), int64(r.Retention), int64(r.Tombstone),
		},
		[...]bool{e.TookOver, e.StepsKept, e.Resolved, e.ResumeAt.IsZero()},
		e.Token, e.Owner,
		[...]uint64{maphash.Bytes(seed, e.Fingerprint), maphash.Bytes(seed, e.Payload)},
	})
	return s
}

func digestOf[T comparable](v T) int64 {
	return int64(maphash.Comparable(seed, v)) //nolint:gosec // any number is good
}

// forgotten returns a record that only remembers a fence.
func forgotten(k driver.Key, fence int64, at time.Time) driver.Entry {
	return driver.Entry{
		Key: k, State: driver.StateReleased, Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver, Fence: fence, Generation: fence,
		Attempt: 1, Format: engine.RecordFormat, ClaimedAt: at, End: at, Resolved: true,
	}
}

// summaries maps IDs to summaries, in memory that doesn't grow with their number.
type summaries struct {
	*diskmap.Map

	keepsIDs bool // otherwise, [join] can't name the entries
	buffer   []byte
}

func (t *summaries) put(id string, s *summary) error {
	t.buffer = append(t.buffer[:0], 0)
	for i, isSet := range s.flags() {
		if *isSet {
			t.buffer[0] |= 1 << i
		}
	}
	for _, n := range s.numbers() {
		t.buffer = binary.AppendVarint(t.buffer, *n)
	}
	if t.keepsIDs {
		t.buffer = append(t.buffer, id...)
	}
	return t.Put(id, t.buffer)
}

// get returns nil if there's no such entry.
func (t *summaries) get(id string) (*summary, error) {
	value, _, err := t.Get(id)
	s, _ := decodeSummary(value, new(summary))
	return s, err
}

// decodeSummary returns into, or nil if value is.
func decodeSummary(value []byte, into *summary) (_ *summary, id []byte) {
	if value == nil {
		return nil, nil
	}
	for i, isSet := range into.flags() {
		*isSet = value[0]&(1<<i) != 0
	}
	value = value[1:]
	for _, n := range into.numbers() {
		var length int
		*n, length = binary.Varint(value)
		value = value[length:]
	}
	return into, value
}

// join calls f with both summaries of each ID, one of which may be nil. id comes from the second table.
func join(a, b *summaries, f func(inA, inB *summary, id []byte) error) error {
	var decoded [2]summary
	return diskmap.Join(a.Map, b.Map, func(a, b []byte) error {
		inA, _ := decodeSummary(a, &decoded[0])
		inB, id := decodeSummary(b, &decoded[1])
		return f(inA, inB, id)
	})
}
