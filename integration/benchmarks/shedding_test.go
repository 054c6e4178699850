package benchmarks_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem"
)

// BenchmarkLoadShedding measures what WithLoadShedding costs a healthy store, by comparing a
// wrapped call that has a rerun window with the same call without the option. A refusal fails the
// benchmark. See compareTurns for the metrics.
func BenchmarkLoadShedding(b *testing.B) {
	window := idem.WithRerunWindow(23 * time.Hour)
	for _, server := range readmeServers {
		for _, callers := range []int{1, 64} {
			for _, kind := range []string{"first", "replay"} {
				b.Run(server.name+"/"+kind+"/"+strconv.Itoa(callers), func(b *testing.B) {
					store := server.open(b).Driver()
					compareTurns(b, callers, readmeCall(b, store, kind, window, idem.WithLoadShedding(shedAfter)), readmeCall(b, store, kind, window))
				})
			}
		}
	}
}
