package row

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
)

// The positions of some values in {numbers}.
const (
	formatField = iota
	stateField
	_
	onLapseField
	fenceField
	generationField
	_
	_
	_
	leaseEndField
	endedAtField
	retentionField
	_
	nowField
)

// expiredRecord returns a completed record of generation 7 whose retention ended, with changes to
// its numbers.
func expiredRecord(t *testing.T, changes map[int]string) *Record {
	t.Helper()
	numbers := strings.Split("1,2,1,1,7,7,1,0,7,,8,1,0,100", ",")
	for field, value := range changes {
		numbers[field] = value
	}
	r := &Record{Unit: time.Microsecond, Token: make([]byte, len(driver.Token{})), Outcome: []byte("paid")}
	if err := r.Numbers().Scan(strings.Join(numbers, " ")); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRecordWithAValueThatIdemNeverWritesIsCorrupt(t *testing.T) {
	t.Parallel()
	if err := expiredRecord(t, nil).Check(); err != nil {
		t.Fatalf("got %v for a healthy record", err)
	}
	for name, c := range map[string]struct {
		changes map[int]string
		reason  string
	}{
		"no format":                 {map[int]string{formatField: "0"}, "format"},
		"no fence":                  {map[int]string{fenceField: "0"}, "fence"},
		"no generation":             {map[int]string{generationField: ""}, "invalid number"},
		"a state that overflows":    {map[int]string{stateField: "258"}, "unknown state"},
		"a state that underflows":   {map[int]string{stateField: "-254"}, "unknown state"},
		"an unknown on_lapse":       {map[int]string{onLapseField: "9"}, "on_lapse"},
		"a claim without a lease":   {map[int]string{stateField: "1", leaseEndField: ""}, "lease end"},
		"an outcome without a time": {map[int]string{endedAtField: ""}, "end time"},
		"a fraction":                {map[int]string{retentionField: "1.5"}, "invalid number"},
		"an extra number":           {map[int]string{nowField: "100 1"}, "invalid number"},
	} {
		if err := expiredRecord(t, c.changes).Check(); !errors.Is(err, driver.ErrCorrupt) || !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s: got %v, want ErrCorrupt because of %q", name, err, c.reason)
		}
	}

	empty := expiredRecord(t, nil)
	empty.Outcome = nil
	if err := empty.Check(); !errors.Is(err, driver.ErrCorrupt) || !strings.Contains(err.Error(), "without an outcome") {
		t.Errorf("got %v for a completed record without an outcome, want ErrCorrupt", err)
	}
}

func TestGarbledRecordKeepsItsOutcomeAndItsSteps(t *testing.T) {
	t.Parallel()
	for retention, garbled := range map[string]bool{"1": false, "1.5": true} {
		r := expiredRecord(t, map[int]string{retentionField: retention})
		if erased, keepsSteps := r.HasExpiredOutcome(), r.MayRunAgain(7); erased == garbled || keepsSteps != garbled {
			t.Errorf("with the retention %s, the outcome expired: %t, and the steps stay: %t", retention, erased, keepsSteps)
		}
	}
}

func TestUnknownOutcomeHasNothingToEraseAndKeepsOnlyItsOwnSteps(t *testing.T) {
	t.Parallel()
	r := expiredRecord(t, map[int]string{stateField: "3"})
	if erased, own, earlier := r.HasExpiredOutcome(), r.MayRunAgain(7), r.MayRunAgain(6); erased || !own || earlier {
		t.Errorf("the outcome expired: %t, its steps stay: %t, and an earlier generation's stay: %t", erased, own, earlier)
	}
}

func TestEndedWithinIgnoresAnEarlierOrLaterEnd(t *testing.T) {
	t.Parallel()
	for leaseEnd, want := range map[string]bool{"50": false, "95": true, "105": false} { // it's read at 100
		r := expiredRecord(t, map[int]string{stateField: "1", leaseEndField: leaseEnd})
		if got := r.EndedWithin(10 * time.Microsecond); got != want {
			t.Errorf("with a lease until %s: got %t, want %t", leaseEnd, got, want)
		}
	}
}

func TestRowThatCannotBeScannedIsNotPassedOn(t *testing.T) {
	t.Parallel()
	onRow := ScanKeyed(time.Microsecond, func(k driver.Key, _ *Record) { t.Errorf("got a record for %q", k) })
	if err := onRow(func(...any) error { return errors.ErrUnsupported }); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the scan's error", err)
	}
}

func TestOnlyAReleasedRecordWithoutATokenCountsAsNotRun(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]bool{"2": false, "3": false, "5": true} {
		if got, _ := expiredRecord(t, map[int]string{stateField: state}).Decoded(); got.Resolved != want {
			t.Errorf("in the state %s: got %t, want %t", state, got.Resolved, want)
		}
	}
}

func TestInsertIDThatCannotBeATimeIsIgnored(t *testing.T) {
	t.Parallel()
	const now = 1_700_000_000_000_000
	for id, want := range map[int64]int64{42: 0, now: now, 1 << 62: 0} {
		if got := InsertTime(id); got != want {
			t.Errorf("%d: got %d, want %d", id, got, want)
		}
	}
}
