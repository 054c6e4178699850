package record_test

import (
	"errors"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/format/callstate"
)

// The conformance suite tests the rules through the drivers. These tests cover what it cannot
// reach: the exact end of each period, the limits of the numbers, and records that only a
// correction or another clock leaves.

// The fixtures count in milliseconds. Their lease, retention and tombstone end at these times.
const (
	end      record.Time = 1_800_000_000_000
	retained             = end + 1_000_000
	buried               = retained + 1000
	reserved             = end + record.Time(driver.FenceMemory/time.Millisecond)
)

var (
	mine   = driver.Token{1}
	theirs = driver.Token{2}
)

func at(now record.Time) record.Clock { return record.Clock{Now: now, Unit: time.Millisecond} }

// stored returns a record of another owner.
func stored(state driver.State, changes ...func(*record.Record)) record.Record {
	r := record.Record{
		State: state, Token: theirs, Fence: 7, Generation: 5, Attempt: 2, Format: 1, Fingerprint: []byte("v001a"),
		Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver,
		ClaimedAt: end - 1, End: end, Retention: record.Span(retained - end), Tombstone: record.Span(buried - retained),
	}
	if state == driver.StateCompleted {
		r.Payload = []byte("outcome")
	}
	if state == driver.StateReleased {
		r.Tombstone = 0
	}
	for _, change := range changes {
		change(&r)
	}
	return r
}

func own(r *record.Record)          { r.Token = mine }
func atMostOnce(r *record.Record)   { r.OnLapse = driver.Uncertain }
func otherRequest(r *record.Record) { r.Fingerprint = []byte("v001b") }
func withInput(r *record.Record)    { r.Payload = []byte("input") }
func withSteps(r *record.Record)    { r.HasSteps = true }
func pinned(r *record.Record)       { r.Pinned = true }

func claim() *driver.ClaimParams {
	return &driver.ClaimParams{
		Token: mine, Fingerprint: []byte("v001a"), Lease: time.Minute, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Format: 1,
	}
}

func TestClaimIsDecidedAtTheExactEndOfEachPeriod(t *testing.T) {
	t.Parallel()
	const (
		granted   = driver.DecisionClaimed
		inFlight  = driver.DecisionInFlight
		replayed  = driver.DecisionCompleted
		uncertain = driver.DecisionUncertain
		expired   = driver.DecisionExpired
	)
	for name, c := range map[string]struct {
		record        record.Record
		end           record.Time
		before, after driver.Decision
	}{
		"a lease":                               {stored(driver.StateClaimed), end, inFlight, granted},
		"an AtMostOnce lease":                   {stored(driver.StateClaimed, atMostOnce), end, inFlight, uncertain},
		"the retention after that lease":        {stored(driver.StateClaimed, atMostOnce), retained, uncertain, expired},
		"the tombstone after that lease":        {stored(driver.StateClaimed, atMostOnce), buried, expired, granted},
		"the retention of an outcome":           {stored(driver.StateCompleted), retained, replayed, expired},
		"the tombstone of an outcome":           {stored(driver.StateCompleted), buried, expired, granted},
		"the retention of its own outcome":      {stored(driver.StateCompleted, own), retained, replayed, replayed},
		"the tombstone of its own outcome":      {stored(driver.StateCompleted, own), buried, replayed, replayed},
		"the tombstone of a needed step":        {stored(driver.StateCompleted, pinned), buried, replayed, replayed},
		"the retention of an unknown outcome":   {stored(driver.StateUncertain), retained, uncertain, expired},
		"the reservation after a release":       {stored(driver.StateReleased, otherRequest), reserved, inFlight, granted},
		"the reservation after a lease":         {stored(driver.StateClaimed, otherRequest), reserved, inFlight, granted},
		"the reservation of a key with steps":   {stored(driver.StateReleased, otherRequest, withSteps), reserved, inFlight, inFlight},
		"the reservation of an unfinished key":  {stored(driver.StateClaimed, otherRequest, withInput), reserved, inFlight, inFlight},
		"the retention of a key with its steps": {stored(driver.StateReleased, otherRequest, withSteps), retained, inFlight, granted},
	} {
		ticking := func(now record.Time) record.Clock {
			return record.Clock{Now: now, Unit: time.Millisecond, Tick: time.Millisecond}
		}
		for clock, want := range map[record.Clock]driver.Decision{
			at(c.end - 1): c.before, at(c.end): c.after, ticking(c.end): c.before, ticking(c.end + 1): c.after,
		} {
			got, err := record.Claim(c.record, claim(), clock)
			if err != nil || got.Answer.Decision != want || got.Changed != (want == granted) {
				t.Errorf("%d ms after the end of %s, with a tick of %v: got %v, changed %v, %v; want %v",
					clock.Now-c.end, name, clock.Tick, got.Answer.Decision, got.Changed, err, want)
			}
		}
	}
}

func TestNewGenerationInheritsOnlyTheFence(t *testing.T) {
	t.Parallel()
	old := stored(driver.StateReleased, withSteps, withInput, func(r *record.Record) { r.Fence, r.Resolved = math.MaxInt64/2, true })

	got, _ := record.Claim(old, claim(), at(buried))
	want, _ := record.Claim(record.Record{Fence: old.Fence}, claim(), at(buried))
	if !reflect.DeepEqual(got, want) || got.Record.Generation != old.Fence+1 {
		t.Errorf("got %+v\nwant %+v, in generation %d", got, want, old.Fence+1)
	}
}

func TestForgottenKeyIsFreeAlthoughTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	forget := &driver.ResolveParams{Action: driver.ResolveForget, Fence: 7, Format: 1}
	forgotten, _, _ := record.Resolve(stored(driver.StateCompleted), forget, at(end))

	got, err := record.Claim(forgotten.Record, claim(), at(end-1000))
	if err != nil || got.Answer.Attempt != 1 || got.Answer.Generation != got.Answer.Fence {
		t.Errorf("got %+v, %v; want the first attempt of a new generation", got.Answer, err)
	}
}

func TestForgettingAgainErasesTheStepsThatWereLeft(t *testing.T) {
	t.Parallel()
	forget := &driver.ResolveParams{Action: driver.ResolveForget, Fence: 7, Format: 1}
	first, _, _ := record.Resolve(stored(driver.StateReleased, withSteps), forget, at(end))

	second, eraseSteps, err := record.Resolve(first.Record, forget, at(end))
	if err != nil || second.Changed || !eraseSteps {
		t.Errorf("got changed %v, eraseSteps %v, %v; want only the steps erased", second.Changed, eraseSteps, err)
	}
}

func TestStepThatIsCorrectedToNotRunCanBecomeUncertain(t *testing.T) {
	t.Parallel()
	notRun := &driver.ResolveParams{Action: driver.ResolveNotRun, From: driver.StateCompleted, Fence: 7, Format: 1}
	released, _, _ := record.Resolve(stored(driver.StateCompleted, pinned), notRun, at(end))
	p := claim()
	p.OnLapse = driver.Uncertain
	p.Retention = time.Hour
	claimed, _ := record.Claim(released.Record, p, at(end))

	state, until := claimed.Record.StateAt(at(claimed.Record.End))
	if state != driver.StateUncertain || until == record.Never {
		t.Errorf("after its lease, the step is %v until %d; want Uncertain for its retention", state, until)
	}
}

func TestNoActionTouchesARecordOfANewerFormat(t *testing.T) {
	t.Parallel()
	newer := stored(driver.StateCompleted, func(r *record.Record) { r.Format = 2 })
	for action := driver.ResolveCompleted; action <= driver.ResolveErase; action++ {
		for _, now := range []record.Time{end, retained, buried} {
			got, eraseSteps, err := record.Resolve(newer, &driver.ResolveParams{Action: action, Fence: 7, Format: 1}, at(now))
			if !errors.Is(err, driver.ErrNewerFormat) || got.Changed || eraseSteps {
				t.Errorf("%v after %d ms: got changed %v, eraseSteps %v, %v; want ErrNewerFormat", action, now-end, got.Changed, eraseSteps, err)
			}
		}
	}
}

func TestRecordIsDeletedAndErasedWhenNobodyNeedsIt(t *testing.T) {
	t.Parallel()
	brief := func(r *record.Record) { r.Retention, r.Tombstone = 1, 0 }
	for name, c := range map[string]struct {
		record            record.Record
		eraseAt, deleteAt record.Time
	}{
		"an outcome with a tombstone": {stored(driver.StateCompleted), retained, buried},
		"an erased outcome":           {record.Erase(stored(driver.StateCompleted), at(retained)).Record, record.Never, buried},
		"a brief outcome":             {stored(driver.StateCompleted, brief), record.Never, reserved},
		"a needed step":               {stored(driver.StateCompleted, pinned), record.Never, record.Never},
		"an abandoned lease":          {stored(driver.StateClaimed), record.Never, buried},
		"an unfinished key":           {stored(driver.StateClaimed, withInput), record.Never, record.Never},
	} {
		eraseAt, deleteAt := c.record.EraseAt(), c.record.DeleteAt(at(0))
		if eraseAt != c.eraseAt || deleteAt != c.deleteAt {
			t.Errorf("%s is erased at %d and deleted at %d, want %d and %d", name, eraseAt, deleteAt, c.eraseAt, c.deleteAt)
		}
	}
}

func TestLongestDurationsDoNotOverflow(t *testing.T) {
	t.Parallel()
	const century = 100 * 365 * 24 * time.Hour
	for _, unit := range []time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond} {
		for _, d := range []time.Duration{2 * century, driver.RetainForever - 1, driver.RetainForever} {
			c := record.Clock{Now: end * record.Time(time.Millisecond/unit), Unit: unit}
			p := claim()
			p.Lease = d
			claimed, _ := record.Claim(record.Record{}, p, c)
			completed, err := record.Complete(claimed.Record, &driver.CompleteParams{
				Token: mine, To: driver.StateCompleted, Outcome: []byte("outcome"), Retention: d, Tombstone: d, Format: 1,
			}, c)

			kept := c.Left(completed.Record.DeleteAt(c))
			if err != nil || !completed.Record.Valid() || min(claimed.Answer.LeaseLeft, completed.Answer.LifeLeft, kept) < 2*century {
				t.Errorf("%v in units of %v: the lease is %v, the retention %v, and the record is kept for %v (%v); want 200 years or more",
					d, unit, claimed.Answer.LeaseLeft, completed.Answer.LifeLeft, kept, err)
			}
		}
	}
}

func TestReleasedRecordKeepsItsOwnerOnlyIfAskedOrIfItIsAHold(t *testing.T) {
	t.Parallel()
	const process, hold = "web-1", "WithRerunWindow, first run 2026-12-18"
	ownedBy := func(owner string) func(*record.Record) { return func(r *record.Record) { r.Owner = owner } }
	for keep, want := range map[bool]string{true: process, false: ""} {
		res, err := record.Release(stored(driver.StateClaimed, own, ownedBy(process)), &driver.ReleaseParams{Token: mine, KeepOwner: keep}, at(end-1))
		if err != nil || res.Record.Owner != want {
			t.Errorf("with KeepOwner set to %t: got %q and %v, want %q", keep, res.Record.Owner, err, want)
		}
	}

	notRun := &driver.ResolveParams{Action: driver.ResolveNotRun, From: driver.StateUncertain, Fence: 7, Format: 1}
	for owner, want := range map[string]string{hold: hold, process: ""} {
		res, _, err := record.Resolve(stored(driver.StateUncertain, ownedBy(owner)), notRun, at(end))
		if err != nil || !res.Changed || res.Record.Owner != want {
			t.Errorf("after resolving %q: got %q and %v, want %q", owner, res.Record.Owner, err, want)
		}
	}
}

func TestRequeuedDeadLetterWaitsWithItsInputUnderTheSameFence(t *testing.T) {
	t.Parallel()
	p := &driver.ResolveParams{Action: driver.ResolveNotRun, From: driver.StateCompleted, Fence: 7, Format: 1, Retention: time.Minute}
	waiting, applied := record.Requeue(stored(driver.StateCompleted), p, []byte("input"), at(end))
	state, until := waiting.StateAt(at(end))
	if !applied || state != driver.StateReleased || until != record.Never || string(waiting.Input()) != "input" || waiting.Fence != 7 || waiting.Generation != 5 {
		t.Errorf("got %t and %+v, which is %v until %d", applied, waiting, state, until)
	}
}

func TestExpiredClaimShowsItsLifeOnlyOnceItsWindowEnded(t *testing.T) {
	t.Parallel()
	windowed := func(r *record.Record) {
		r.Owner = callstate.Owner{Description: "web-1", Window: time.Millisecond}.String()
	}
	for name, c := range map[string]struct {
		record record.Record
		want   time.Duration
	}{
		"after its window": {stored(driver.StateClaimed, windowed), 999 * time.Second},
		"without a window": {stored(driver.StateClaimed), 0},
	} {
		if got, _ := c.record.Show(driver.Key{}, at(end+1000)); got.LifeLeft != c.want {
			t.Errorf("%s: got %v, want %v", name, got.LifeLeft, c.want)
		}
	}
}
