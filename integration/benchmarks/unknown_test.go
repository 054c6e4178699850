package benchmarks_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const unknownOutcomes = 2000

// BenchmarkUnknown lists 2,000 unknown outcomes among 100,000 and a million finished records of the same operation. "live-MB" is
// the most that the heap holds between two of the listing's requests, beyond what it held before.
func BenchmarkUnknown(b *testing.B) {
	for _, records := range []int{100_000, 1_000_000} {
		for _, s := range agedServers {
			b.Run(s.name+"/"+strconv.Itoa(records), func(b *testing.B) {
				table := openAging(b, s)
				table.fillForADay(b, records)
				op := listUnknown(b, table.lease.Driver())

				before := table.pagesRead(b)
				wantAllUnknown(b, op)
				b.ReportMetric(table.pagesRead(b)-before, "pages")
			})
		}
		b.Run("redis/"+strconv.Itoa(records), func(b *testing.B) {
			b.Setenv(recordsEnv, strconv.Itoa(records))
			r := openRedis(b, idem.AtLeastOnce, 0)
			r.multiply(b)
			listUnknown(b, r.op.Driver())
		})
	}
}

// listUnknown adds the unknown outcomes, measures listing them, and returns their operation.
func listUnknown(b *testing.B, store driver.Driver) *idem.Operation {
	b.Helper()
	op := stores.Operation(b, "payments", store, idem.AtMostOnce)
	for range unknownOutcomes {
		_ = idem.Do(b.Context(), newUUID(), func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
	}
	for b.Loop() {
		wantAllUnknown(b, op)
	}

	heap := &heapSampler{Driver: store}
	before := liveHeap()
	wantAllUnknown(b, stores.Operation(b, "payments", heap, idem.AtMostOnce))
	b.ReportMetric((heap.peak-before)/1e6, "live-MB")
	return op
}

func wantAllUnknown(b *testing.B, op *idem.Operation) {
	b.Helper()
	found := 0
	for _, err := range op.Unknown(b.Context()) {
		testenv.Must(b, err)
		found++
	}
	if found != unknownOutcomes {
		b.Fatalf("got %d unknown outcomes, want %d", found, unknownOutcomes)
	}
}

// heapSampler is a store that measures the live heap after each page.
type heapSampler struct {
	driver.Driver

	peak float64
}

func (h *heapSampler) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	store, _ := driver.As[driver.Lister](h.Driver)
	page, err := store.List(ctx, p)
	h.peak = max(h.peak, liveHeap())
	return page, err
}

func liveHeap() float64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}
