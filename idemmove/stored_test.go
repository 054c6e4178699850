package idemmove_test

import (
	"encoding/json"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
)

// stored is testdata/stored.json, which has what the first release with moves wrote. Never edit that file.
type stored struct {
	Key          driver.Key        `json:"key"`   // of the alias "pay"
	Signs        map[string]string `json:"signs"` // the record's outcome, with "ID" for each random one
	SealedFormat int               `json:"sealedFormat"`
}

func (w *world) readStored() (s stored) {
	text, err := os.ReadFile("testdata/stored.json")
	w.must(err)
	w.must(json.Unmarshal(text, &s)) //nolint:musttag // a key has no tags
	return s
}

func TestStoredSignsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		golden := w.readStored()
		for place, want := range map[string]moving.Sign{
			"here":       {Place: moving.Here, Origin: "ID", Move: "ID", LastClaim: 946684859999, FirstFormat: true},
			"away":       {Place: moving.Away, Origin: "ID", Move: "ID", LastClaim: 946684800000},
			"incomplete": {Place: moving.Incomplete, Origin: "ID", Move: "ID", LastClaim: 946684859999},
		} {
			w.must(w.stores[0].Import(w.t.Context(), driver.ImportParams{Entries: []driver.Entry{{
				Key: golden.Key, State: driver.StateCompleted, Guarantee: driver.AtMostOnce, OnLapse: driver.Uncertain, Fence: 1, Generation: 1, Attempt: 1,
				Format: 1, Owner: "idem move", Payload: []byte(golden.Signs[place]), ClaimedAt: time.Now(), End: time.Now(), Retention: driver.RetainForever,
			}}}))
			if err := w.call(0, "paid"); w.sign(0) != want || (err == nil) != (place == "here") {
				w.t.Errorf("%s: got %+v, and a call returned %v", place, w.sign(0), err)
			}
		}
	})
}

func TestMoveStoresWhatEarlierReleasesRead(t *testing.T) {
	t.Parallel()
	randomID := regexp.MustCompile(`[A-Z2-7]{26}`)
	inWorld(t, func(w *world) {
		golden := w.readStored()
		wantSign := func(store int, want string) {
			res, err := w.stores[store].Inspect(w.t.Context(), driver.InspectParams{Key: golden.Key})
			w.must(err)
			if got := randomID.ReplaceAllString(string(res.Record.Outcome), "ID"); got != want || res.Record.LifeLeft != driver.RetainForever {
				w.t.Errorf("got %s for %v, want %s forever", got, res.Record.LifeLeft, want)
			}
		}
		w.prepare()
		wantSign(1, golden.Signs["incomplete"])
		w.must(w.move(0))
		wantSign(0, golden.Signs["away"])
		if got := w.entries(0, "unfinished")[0].Format; got != golden.SealedFormat {
			w.t.Errorf("got the format %d, want %d", got, golden.SealedFormat)
		}
	})
}
