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
	for name, changes := range map[string]map[int]string{
		"no format":                 {formatField: "0"},
		"no fence":                  {fenceField: "0"},
		"no generation":             {generationField: ""},
		"a state that overflows":    {stateField: "258"},
		"a state that underflows":   {stateField: "-254"},
		"an unknown on_lapse":       {onLapseField: "9"},
		"a claim without a lease":   {stateField: "1", leaseEndField: ""},
		"an outcome without a time": {endedAtField: ""},
		"a fraction":                {retentionField: "1.5"},
		"an extra number":           {nowField: "100 1"},
	} {
		if err := expiredRecord(t, changes).Check(); !errors.Is(err, driver.ErrCorrupt) {
			t.Errorf("%s: got %v, want ErrCorrupt", name, err)
		}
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
