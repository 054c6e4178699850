package benchmarks_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	burstSize     = 2000
	burstDeadline = 5 * time.Second
)

// BenchmarkBurst sends 2,000 calls at once, with five-second deadlines, to an idle service whose
// store is healthy. The service has made one call before, so most of its connections aren't open
// yet. Run it with -benchtime=1x.
//
// It reports how many calls succeeded within their deadline, and when the last call returned.
func BenchmarkBurst(b *testing.B) {
	for _, trip := range []time.Duration{time.Millisecond, 20 * time.Millisecond} {
		b.Run("postgres/"+trip.String(), func(b *testing.B) {
			for b.Loop() {
				sendBurst(b, connectServer(b, "pgx", delayed(b, testenv.Backend(b, testenv.Postgres), trip)).lease)
			}
		})
		b.Run("redis/"+trip.String(), func(b *testing.B) {
			for b.Loop() {
				sendBurst(b, openRedis(b, idem.AtLeastOnce, trip).op)
			}
		})
	}
}

func sendBurst(b *testing.B, op *idem.Operation) {
	b.Helper()
	testenv.Must(b, idem.Do(b.Context(), "first", runBriefly, idem.On(op)))

	began := time.Now()
	var served atomic.Int64
	var calls sync.WaitGroup
	for i := range burstSize {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(b.Context(), burstDeadline)
			defer cancel()
			if idem.Do(ctx, "call-"+strconv.Itoa(i), runBriefly, idem.On(op)) == nil && ctx.Err() == nil {
				served.Add(1)
			}
		})
	}
	calls.Wait()

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(served.Load()), "served")
	b.ReportMetric(time.Since(began).Seconds(), "s-to-last")
	testenv.Must(b, op.Drain(b.Context()))
}
