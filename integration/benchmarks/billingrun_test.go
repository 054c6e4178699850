package benchmarks_test

import (
	"context"
	"errors"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/base/parallel"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkToolsAfterABillingRun shows what they hold and fetch. "preview" is that of "idem retry --function",
// and its "peak-MB" is all the memory that the process holds. "unknown" finds no unknown outcome, as ObserveUnknown does.
func BenchmarkToolsAfterABillingRun(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, waiting := range []int{10_000, 100_000} {
			b.Run(strconv.Itoa(waiting), func(b *testing.B) {
				s := openDistantStore(b, server)
				op := s.bill(b, waiting)
				b.Run("preview", func(b *testing.B) { s.measurePreview(b, waiting) })
				b.Run("unknown", func(b *testing.B) { s.measureEmptyCount(b, op) })
			})
		}
	})
}

// bill leaves n debits waiting for their provider.
func (s *distantStore) bill(b *testing.B, n int) *idem.Operation {
	b.Helper()
	op := stores.Operation(b, "payments", s.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour))
	debit, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) (string, error) {
		return stepWithLookup(ctx, func(context.Context, string) (string, error) { return "", &idem.Waiting{ID: "pi_" + id} })
	}, idem.UntilDone())
	testenv.Must(b, err)

	const callers = 200
	parallel.Each(n, callers, func(i int) {
		if _, err := debit(b.Context(), debitKey(int64(i))); !errors.Is(err, idem.ErrPending) {
			b.Error(err)
		}
	})
	return op
}

func (s *distantStore) measurePreview(b *testing.B, waiting int) {
	b.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the command's setting, unlike that of "make test"
	debug.FreeOSMemory()
	ctx, stopSampling := context.WithCancel(b.Context())
	defer stopSampling()
	peak := make(chan uint64, 1)
	go func() { peak <- peakMemory(ctx) }()

	for b.Loop() {
		preview, err := admin.New(s.store, nil).PreviewPendingCalls(ctx, admin.Selection{Operation: "payments", Function: "charge"})
		if testenv.Must(b, err); preview.Calls != waiting {
			b.Fatalf("got %d calls, want %d", preview.Calls, waiting)
		}
	}
	stopSampling()
	b.ReportMetric(float64(<-peak)/1e6, "peak-MB")
}

// peakMemory returns the most bytes that the process holds until ctx is done.
func peakMemory(ctx context.Context) (peak uint64) {
	var stats runtime.MemStats
	for ctx.Err() == nil {
		runtime.ReadMemStats(&stats)
		peak = max(peak, stats.Sys-stats.HeapReleased)
		time.Sleep(10 * time.Millisecond)
	}
	return peak
}

func (s *distantStore) measureEmptyCount(b *testing.B, op *idem.Operation) {
	b.Helper()
	before := s.traffic.fetched.Load()
	for b.Loop() {
		for unknown, err := range op.Unknown(b.Context()) {
			b.Fatalf("got %+v and %v, want no unknown outcome", unknown, err)
		}
	}
	b.ReportMetric(float64(s.traffic.fetched.Load()-before)/1e6/float64(b.N), "sent-MB")
}
