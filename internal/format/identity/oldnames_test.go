package identity_test

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"
)

// day inherits the time's AppendText, which encoding/json prefers for a map's keys.
type day struct{ time.Time }

func (d day) MarshalText() ([]byte, error) { return []byte(d.Format(time.DateOnly)), nil }

// In each row, old is what d3fb2c82 hashed.
func TestRenamedPartIsComparedAndStillMatchesItsOldRecord(t *testing.T) {
	t.Parallel()
	type (
		totals struct{ Total Amount }
		inline struct {
			Fee    Amount
			Totals totals `json:",embed"`
		}
		symbol struct {
			Fee   Amount
			Total Amount `json:"€"`
		}
		members struct {
			Fee   Amount
			Extra map[string]Amount `json:",embed"`
		}
		byDay[T any] struct {
			Fee    Amount
			Nights map[day]T
		}
	)
	const fee = `{"Fee": {"\u0000cents": 1}, `
	night := day{time.Date(2027, 3, 5, 0, 0, 0, 0, time.UTC)}
	for name, test := range map[string]struct {
		request      any
		current, old string
	}{
		"embed option": {inline{Amount{1}, totals{Amount{5}}}, fee + `"Total": {"\u0000cents": 5}}`, fee + `"Total": {}}`},
		"symbol":       {symbol{Amount{1}, Amount{5}}, fee + `"€": {"\u0000cents": 5}}`, fee + `"€": {}}`},
		"embedded map": {members{Amount{1}, map[string]Amount{"tip": {5}}}, fee + `"tip": {"\u0000cents": 5}}`, fee + `"tip": {}}`},
		"map key": {
			byDay[Amount]{Amount{1}, map[day]Amount{night: {5}}},
			fee + `"Nights": {"2027-03-05": null, "2027-03-05T00:00:00Z": {"\u0000cents": 5}}}`,
			fee + `"Nights": {"2027-03-05": null, "2027-03-05T00:00:00Z": {}}}`,
		},
		"map key of a plain value": {
			byDay[any]{Amount{1}, map[day]any{night: 5}},
			fee + `"Nights": {"2027-03-05": null, "2027-03-05T00:00:00Z": 5}}`, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantComparedAs(t, test.current, test.request)
			var want []byte
			if test.old != "" {
				want = fingerprints(t, json.RawMessage(test.old)).Current
			}
			if got := fingerprints(t, test.request).WithOldNames; !bytes.Equal(got, want) {
				t.Errorf("got %x with the old names, want %x, the fingerprint of %s", got, want, test.old)
			}
		})
	}
}

func TestEmbeddedAmountWithASymbolKeepsItsFingerprint(t *testing.T) {
	t.Parallel()
	type request struct {
		Amount `json:"€"`

		To string
	}
	wantComparedAs(t, `{"To": "ann", "€": {}, "\u0000Amount": {"\u0000cents": 5}}`, request{Amount{5}, "ann"})
}

// fees has a method that encoding/json ignores if the map has the embed option.
type fees map[string]Amount

func (f fees) MarshalJSON() ([]byte, error) { return json.Marshal(f["tip"].cents) }

func TestEmbeddedMapIsComparedEvenIfItHasAMethod(t *testing.T) {
	t.Parallel()
	type request struct {
		Fees fees `json:",embed"`
	}
	wantComparedAs(t, `{"tip": {"\u0000cents": 5}}`, request{fees{"tip": {5}}})
}

func TestKeysWithOneOldNameHaveAStableFingerprint(t *testing.T) {
	t.Parallel()
	request := map[day]time.Time{}
	for hour := range int64(8) {
		request[day{time.Unix(hour*3600, 0).UTC()}] = time.Unix(hour, 0)
	}
	want := fingerprints(t, request).Current
	for range 20 {
		if got := fingerprints(t, request).Current; !bytes.Equal(got, want) {
			t.Fatalf("a retry got %x, want %x", got, want)
		}
	}
}

func TestRenamedPartThatCannotBeComparedIsUnseenSoThatItsJobCanFinish(t *testing.T) {
	t.Parallel()
	type request struct {
		Note unexported[string] `json:"€"`
	}
	wantComparedAs(t, `{"€": {}}`, request{unexported[string]{"\xff"}})
	wantUnseen(t, "request.Note.value", request{unexported[string]{"\xff"}})
}
