package benchmarks_test

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
)

const (
	turns    = 30                     // for each side
	warmUp   = time.Second            // opens the connections, and lets the server plan the statements on each
	turnTime = 100 * time.Millisecond // the approximate duration of a turn
)

// compareTurns runs both sides in turns, so that other work on the machine slows both of them. The
// metric "ratio" is the throughput of the first function divided by that of the second (median of
// all turns). "ratio-p10" and "ratio-p90" are its 10th and 90th percentiles. "p50-µs" is the median
// time of a call.
func compareTurns(b *testing.B, callers int, ours, theirs func(context.Context) error) {
	b.Helper()
	new(tally).turn(b, callers, warmUp, ours)
	new(tally).turn(b, callers, warmUp, theirs)

	length := max(turnTime, time.Duration(callers)*time.Millisecond/2) // each caller makes several calls
	var our, their tally
	var ratios []float64
	for b.Loop() {
		for range turns {
			ratios = append(ratios, our.turn(b, callers, length, ours)/their.turn(b, callers, length, theirs))
		}
	}

	slices.Sort(ratios)
	b.ReportMetric(0, "ns/op") // hide the time of all turns, which means nothing here
	b.ReportMetric(median(ratios), "ratio")
	b.ReportMetric(ratios[len(ratios)/10], "ratio-p10")
	b.ReportMetric(ratios[len(ratios)-1-len(ratios)/10], "ratio-p90")
	b.ReportMetric(median(our.rates), "calls/s")
	b.ReportMetric(float64(our.allocs)/float64(len(our.latencies)), "allocs/call")
	b.ReportMetric(p50(our.latencies), "p50-µs")
	b.ReportMetric(p50(their.latencies), "their-p50-µs")
	b.ReportMetric(p99(our.latencies), "p99-ms")
	b.ReportMetric(p99(their.latencies), "their-p99-ms")
}

// tally contains the measurements of one side.
type tally struct {
	rates     []float64 // calls a second, by turn
	latencies []time.Duration
	allocs    uint64
}

// turn lets the callers call f for the given time, and returns their calls a second.
func (t *tally) turn(b *testing.B, callers int, length time.Duration, f func(context.Context) error) float64 {
	b.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	began := time.Now()
	byCaller := make([][]time.Duration, callers)
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			ctx, cancel := context.WithCancel(b.Context()) // as in a request
			defer cancel()
			for time.Since(began) < length {
				called := time.Now()
				if err := f(ctx); err != nil {
					b.Error(err)
					return
				}
				byCaller[i] = append(byCaller[i], time.Since(called))
			}
		})
	}
	all.Wait()
	took := time.Since(began)
	if b.Failed() {
		b.FailNow()
	}

	runtime.ReadMemStats(&after)
	latencies := slices.Concat(byCaller...)
	rate := float64(len(latencies)) / took.Seconds()
	t.rates = append(t.rates, rate)
	t.latencies = append(t.latencies, latencies...)
	t.allocs += after.Mallocs - before.Mallocs
	return rate
}

// p50 returns the median in microseconds.
func p50(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)/2].Seconds() * 1e6
}

// p99 returns the 99th percentile in milliseconds.
func p99(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)*99/100].Seconds() * 1000
}
