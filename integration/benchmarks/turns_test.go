package benchmarks_test

import (
	"context"
	"net"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

const (
	turns    = 30                     // for each side
	turnTime = 100 * time.Millisecond // the approximate duration of a turn
)

// compareTurns runs both sides in turns, so that other work on the machine slows both of them.
// The metric "ratio" is the throughput of the first function divided by that of the second (median
// of all turns). "ratio-p10" and "ratio-p90" are its 10th and 90th percentiles.
func compareTurns(b *testing.B, callers int, ours, theirs func(context.Context) error) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context()) // a context that can be cancelled, as in a request
	defer cancel()
	var latencies []time.Duration // of the latest turn
	run := func(f func(context.Context) error, n int) time.Duration {
		latencies = make([]time.Duration, n)
		began := time.Now()
		var left atomic.Int64
		left.Store(int64(n))
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for i := left.Add(-1); i >= 0; i = left.Add(-1) {
					called := time.Now()
					if err := f(ctx); err != nil {
						b.Error(err)
						return
					}
					latencies[i] = time.Since(called)
				}
			})
		}
		all.Wait()
		return time.Since(began)
	}
	n := 4 * callers
	run(ours, n) // opens the connections and prepares the statements
	run(theirs, n)
	n = max(n, int(float64(n)*turnTime.Seconds()/run(ours, n).Seconds()))
	ratios, rates := make([]float64, turns), make([]float64, turns)
	var ourLatencies, theirLatencies []time.Duration
	for b.Loop() {
		for i := range turns {
			took := run(ours, n)
			ourLatencies = append(ourLatencies, latencies...)
			ratios[i] = run(theirs, n).Seconds() / took.Seconds()
			theirLatencies = append(theirLatencies, latencies...)
			rates[i] = float64(n) / took.Seconds()
		}
	}
	slices.Sort(ratios)
	slices.Sort(rates)
	b.ReportMetric(0, "ns/op") // hide the time of all turns, which means nothing here
	b.ReportMetric(ratios[turns/2], "ratio")
	b.ReportMetric(ratios[turns/10], "ratio-p10")
	b.ReportMetric(ratios[turns-1-turns/10], "ratio-p90")
	b.ReportMetric(rates[turns/2], "calls/s")
	b.ReportMetric(p99(ourLatencies), "p99-ms")
	b.ReportMetric(p99(theirLatencies), "their-p99-ms")
}

// p99 returns the 99th percentile in milliseconds.
func p99(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)*99/100].Seconds() * 1000
}

// delayed returns an address (or data source name) that leads to the same server, through a
// simulated network. trip is the time for a round trip.
func delayed(b *testing.B, dsn string, trip time.Duration) string {
	b.Helper()
	if trip == 0 {
		return dsn
	}
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	server := address.FindString(dsn)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(b, err)
	b.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			conn, err := net.Dial("tcp", server)
			if err != nil {
				_ = client.Close()
				continue
			}
			go forward(conn, client, trip/2)
			go forward(client, conn, trip/2)
		}
	}()
	return address.ReplaceAllString(dsn, l.Addr().String())
}

// forward copies data from one connection to the other, after a delay. When one of them is
// closed, it closes the other.
func forward(to, from net.Conn, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1024)
	go func() {
		defer close(packets)
		buf := make([]byte, 64<<10)
		for {
			n, err := from.Read(buf)
			packets <- packet{slices.Clone(buf[:n]), time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	for p := range packets {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.data); err != nil {
			break
		}
	}
	_, _ = to.Close(), from.Close()
	for range packets { // read the rest, so that the reader can end
	}
}
