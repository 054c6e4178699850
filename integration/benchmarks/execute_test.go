package benchmarks_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkExecute compares Execute on the memory driver with the code that an engineer would write
// instead (see byHand). Both sides take turns of less than a millisecond, so that other work on the
// machine slows both of them. The metric x-baseline is idem's time divided by the time of the
// handwritten code (median of all turns).
func BenchmarkExecute(b *testing.B) {
	keys := make([]string, idemmemory.DefaultMaxRecords)
	for i := range keys {
		keys[i] = "pay-" + strconv.Itoa(i)
	}
	b.Run("first", func(b *testing.B) { compare(b, keys) })
	b.Run("replay", func(b *testing.B) { compare(b, slices.Repeat(keys[:1], len(keys))) })
}

// memoryTurn is the number of calls in a turn.
const memoryTurn = 200

// compare runs both sides with all keys. Each iteration starts with empty stores.
func compare(b *testing.B, keys []string) {
	b.Helper()
	var ours, theirs side
	for b.Loop() {
		store, err := idemmemory.New()
		if err != nil {
			b.Fatal(err)
		}
		op := stores.Operation(b, "payments", store, idem.AtLeastOnce)
		hand := byHand{records: map[string]handRecord{}}
		for some := range slices.Chunk(keys, memoryTurn) {
			ours.run(b, some, func(key string) error {
				return checkReceipt(idem.Execute(b.Context(), key, charge, idem.On(op)))
			})
			theirs.run(b, some, func(key string) error { return checkReceipt(hand.execute(b.Context(), key, charge)) })
		}
	}
	reportSides(b, ours, theirs)
}

func checkReceipt(got receipt, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return err
}

func reportSides(b *testing.B, ours, theirs side) {
	b.Helper()
	ratios := make([]float64, len(ours.times))
	for i := range ratios {
		ratios[i] = ours.times[i] / theirs.times[i]
	}
	b.ReportMetric(0, "ns/op") // hide the time of an iteration, which means nothing here
	b.ReportMetric(median(ratios), "x-baseline")
	ours.report(b, "idem")
	theirs.report(b, "baseline")
}

// side contains the results of one side.
type side struct {
	times         []float64 // the nanoseconds for each call, by turn
	bytes, allocs uint64
}

func (s *side) run(b *testing.B, keys []string, execute func(key string) error) {
	b.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := time.Now()
	for _, key := range keys {
		if err := execute(key); err != nil {
			b.Fatal(err)
		}
	}
	s.times = append(s.times, float64(time.Since(began))/memoryTurn)
	runtime.ReadMemStats(&after)
	s.bytes += after.TotalAlloc - before.TotalAlloc
	s.allocs += after.Mallocs - before.Mallocs
}

func (s *side) report(b *testing.B, name string) {
	b.Helper()
	calls := float64(len(s.times) * memoryTurn)
	b.ReportMetric(median(s.times), name+"-ns/op")
	b.ReportMetric(float64(s.bytes)/calls, name+"-B/op")
	b.ReportMetric(float64(s.allocs)/calls, name+"-allocs/op")
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// byHand is the code that an engineer would write instead of using idem: a map under a mutex.
type byHand struct {
	mu      sync.Mutex
	records map[string]handRecord
}

type handRecord struct {
	token  [16]byte // identifies the call that runs or has run
	result []byte   // JSON; nil while the call runs
}

var errRunning = errors.New("another call is running this key")

func (h *byHand) execute(ctx context.Context, key string, fn func(context.Context) (receipt, error)) (receipt, error) {
	result, token, err := h.claim(key)
	if err != nil {
		return receipt{}, err
	}
	if result != nil {
		var got receipt
		err := json.Unmarshal(result, &got)
		return got, err
	}
	got, err := fn(ctx)
	if err == nil {
		result, err = json.Marshal(got)
	}
	h.finish(key, token, result)
	return got, err
}

// claim returns the result of the key, or a token that gives the right to run.
func (h *byHand) claim(key string) (result []byte, token [16]byte, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, ok := h.records[key]
	switch {
	case !ok:
		_, _ = rand.Read(token[:]) // never fails
		h.records[key] = handRecord{token: token}
	case r.result == nil:
		err = errRunning
	}
	return r.result, token, err
}

// finish stores the result. If there is none, it releases the key.
func (h *byHand) finish(key string, token [16]byte, result []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.records[key].token != token:
	case result == nil:
		delete(h.records, key)
	default:
		h.records[key] = handRecord{token: token, result: result}
	}
}
