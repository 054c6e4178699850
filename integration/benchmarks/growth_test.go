package benchmarks_test

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/identity"
)

// BenchmarkFingerprintGrowth reports, as x-small, how many times longer a fingerprint takes if the
// request is ten times as large or as deep.
func BenchmarkFingerprintGrowth(b *testing.B) {
	const small, factor = 90, 10 // the larger request stays within the nesting limit
	for _, shape := range []struct {
		name    string
		request func(n int) any
		fields  []string
	}{
		{"size/listed", func(n int) any { return newShopOrder(n) }, []string{"Customer", "Cents"}},
		{"size/whole", func(n int) any { return newShopOrder(n) }, nil},
		{"size/times", func(n int) any { return slices.Repeat([]shopReceipt{{Charged: localTime}}, n) }, nil},
		{"size/map", wideMap, nil},
		{"depth/structs", revisionChain, nil},
		{"depth/payload", buriedPayload, nil},
	} {
		b.Run(shape.name, func(b *testing.B) {
			smallRequest := shape.request(small)
			largeRequest := shape.request(small * factor)
			var smallTime, largeTime time.Duration
			for b.Loop() {
				smallTime += timeFingerprint(b, smallRequest, shape.fields, 10*factor)
				largeTime += timeFingerprint(b, largeRequest, shape.fields, 10)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(largeTime)/float64(smallTime), "x-small")
		})
	}
}

// timeFingerprint returns the mean time of one call.
func timeFingerprint(b *testing.B, request any, fields []string, calls int) time.Duration {
	b.Helper()
	began := time.Now()
	for range calls {
		if _, err := identity.Fingerprint(nil, request, fields...); err != nil {
			b.Fatal(err)
		}
	}
	return time.Since(began) / time.Duration(calls)
}

func wideMap(entries int) any {
	request := map[string]any{}
	for i := range entries {
		request[strconv.Itoa(1000+i)] = localTime
	}
	return request
}

// revisionChain needs a correction at every level.
func revisionChain(depth int) any {
	type revision struct {
		Saved    time.Time
		Previous *revision
	}
	var latest *revision
	for range depth {
		latest = &revision{Saved: localTime, Previous: latest}
	}
	return latest
}

// buriedPayload grows with its depth, so scanning it once per level would take a hundred times as
// long at ten times the depth.
func buriedPayload(depth int) any {
	var request any = json.RawMessage("[" + strings.Repeat("7,", 10*depth) + "7]")
	for range depth {
		request = []any{request}
	}
	return request
}
