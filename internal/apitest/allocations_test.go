package apitest_test

import (
	"context"
	"crypto/rand"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// How many objects a call with the memory store may allocate.
const (
	maxFirstAllocs  = 8
	maxReplayAllocs = 4 // from the store or from the local cache
)

func TestCallsAllocateFewObjects(t *testing.T) { //nolint:paralleltest // it counts what the process allocates
	op := newOperation(t, idem.AtLeastOnce)
	want := receipt{Amount: 500, ID: "ch_1"}
	charge := func(context.Context) (receipt, error) { return want, nil }
	const runs = 1000
	keys := make([]string, runs+1)
	for i := range keys {
		keys[i] = "pay-" + strconv.Itoa(i)
	}
	forToken := testing.AllocsPerRun(runs, func() { // 1 with the race detector, and otherwise 0
		var token driver.Token
		_, _ = rand.Read(token[:])
	})
	n := 0
	count := func() float64 {
		return testing.AllocsPerRun(runs, func() {
			key := keys[n%len(keys)]
			n++
			if got, err := idem.Execute(t.Context(), key, charge, idem.On(op)); err != nil || got != want {
				t.Fatal(got, err)
			}
		})
	}
	cached := newOperation(t, idem.AtLeastOnce, idem.WithLocalCache(10))
	if local := testing.AllocsPerRun(runs, func() {
		if got, err := idem.Execute(t.Context(), "pay-42", charge, idem.On(cached)); err != nil || got != want {
			t.Fatal(got, err)
		}
	}); local > maxReplayAllocs {
		t.Errorf("a replay from the local cache allocates %v objects, at most %d are allowed", local, maxReplayAllocs)
	}
	if first := count() - forToken; first > maxFirstAllocs {
		t.Errorf("a first call allocates %v objects, at most %d are allowed", first, maxFirstAllocs)
	}
	if replay := count() - forToken; replay > maxReplayAllocs {
		t.Errorf("a replay allocates %v objects, at most %d are allowed", replay, maxReplayAllocs)
	}
}
