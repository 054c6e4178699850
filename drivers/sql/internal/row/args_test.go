package row

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	rules "github.com/idem-go/idem/internal/driverkit/record"
)

// lifetime holds the arguments that decide how long a row lasts, in µs. nil means forever.
type lifetime struct{ retention, tombstone, keep any }

func lifetimeIn(a *Args) lifetime {
	return lifetime{a[param.Retention], a[param.Tombstone], a[param.Keep]}
}

func TestClaimIsRetainedOnlyIfItCanLapseIntoAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	const forever, hour, none = driver.RetainForever, int64(time.Hour / time.Microsecond), int64(0)
	for _, c := range []struct {
		onLapse              driver.OnLapse
		retention, tombstone time.Duration
		want                 lifetime
	}{
		{driver.Uncertain, time.Hour, time.Hour, lifetime{hour, hour, 2 * hour}},
		{driver.Uncertain, forever, 0, lifetime{nil, none, nil}},
		{driver.Uncertain, time.Hour, forever, lifetime{hour, nil, nil}},
		{driver.TakeOver, time.Hour, time.Hour, lifetime{none, none, 2 * hour}},
		{driver.TakeOver, forever, 0, lifetime{none, none, FenceMemory}},
		{driver.TakeOver, time.Hour, forever, lifetime{none, none, FenceMemory}},
	} {
		a := ClaimArgs(&driver.ClaimParams{OnLapse: c.onLapse, Retention: c.retention, Tombstone: c.tombstone}, time.Microsecond)
		if got := lifetimeIn(a); got != c.want {
			t.Errorf("%v with %v and %v: got %v, want %v", c.onLapse, c.retention, c.tombstone, got, c.want)
		}
	}
}

func TestEmptyBytesAreStoredAsNull(t *testing.T) {
	t.Parallel()
	a := ClaimArgs(&driver.ClaimParams{Fingerprint: []byte{}}, time.Microsecond)
	if a[param.Fingerprint] != nil || a[param.Owner] != nil {
		t.Errorf("got the fingerprint %#v and the owner %#v, want nil", a[param.Fingerprint], a[param.Owner])
	}
}

// With a retention of 0, the record would still be in force until the database's clock ticks.
func TestForgottenRecordExpiresImmediatelyButKeepsItsRow(t *testing.T) {
	t.Parallel()
	a := RewriteArgs(driver.Key{}, expiredRecord(t, nil), &rules.Record{State: driver.StateReleased, Fence: 7})
	if got, want := lifetimeIn(a), (lifetime{int64(-1), int64(0), FenceMemory}); got != want || a[param.Uncounted] != int64(0) {
		t.Errorf("got %v and uncounted=%v, want %v and 0", got, a[param.Uncounted], want)
	}
}

// Earlier versions read the same column, so it holds a mark only where nothing else can show it.
func TestMarksAreStoredOnlyWhereTheyApply(t *testing.T) {
	t.Parallel()
	token := driver.Token{1}
	for name, c := range map[string]struct {
		record rules.Record
		want   Marks
	}{
		"released":                 {rules.Record{State: driver.StateReleased, Token: token}, 0},
		"released with steps":      {rules.Record{State: driver.StateReleased, Token: token, StepsKept: true}, markStepsKept},
		"completed with steps":     {rules.Record{State: driver.StateCompleted, Token: token, StepsKept: true}, 0},
		"resolved":                 {rules.Record{State: driver.StateReleased, Token: NoOwner, Resolved: true}, 0},
		"resolved, then not begun": {rules.Record{State: driver.StateReleased, Token: token, Resolved: true}, markResolved},
		"resolved, then not known": {rules.Record{State: driver.StateUncertain, Token: token, Resolved: true}, 0},
	} {
		c.record.Retention = 1
		if got := RewriteArgs(driver.Key{}, expiredRecord(t, nil), &c.record)[param.Tombstone]; got != -int64(c.want) {
			t.Errorf("%s: got %v, want %d", name, got, -c.want)
		}
	}
}

func TestClaimWithARerunWindowKeepsItsRetention(t *testing.T) {
	t.Parallel()
	a := ClaimArgs(&driver.ClaimParams{OnLapse: driver.TakeOver, Retention: time.Hour, Irreplaceable: true}, time.Microsecond)
	if got := a[param.Retention]; got != time.Hour.Microseconds() {
		t.Errorf("got %v µs, want an hour", got)
	}
}

func TestReleasedRecordShowsOnlyAnOwnerThatItKept(t *testing.T) {
	t.Parallel()
	for _, kept := range []string{"", "web-1"} {
		r := expiredRecord(t, map[int]string{stateField: "5"})
		r.Owner, r.marks = []byte("web-1"), MarksOf(&rules.Record{State: driver.StateReleased, Owner: kept})
		if got, _ := r.Decoded(); got.Owner != kept {
			t.Errorf("got the owner %q, want %q", got.Owner, kept)
		}
	}
}

func TestCompletedRecordShowsItsOwnerWithoutAMark(t *testing.T) {
	t.Parallel()
	r := expiredRecord(t, nil)
	r.Owner, r.marks = []byte("web-1"), MarksOf(&rules.Record{State: driver.StateCompleted, Owner: "web-1"})
	if got, _ := r.Decoded(); got.Owner != "web-1" || r.marks != 0 {
		t.Errorf("got the owner %q and the marks %d, want web-1 and none", got.Owner, r.marks)
	}
}
