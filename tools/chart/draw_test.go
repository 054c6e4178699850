package main

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const output = `goos: linux
BenchmarkStore/first/1-2   	       1	       300.0 p50-µs	       100.0 their-p50-µs
BenchmarkStore/first/1-2   	       1	       900.0 p50-µs	       100.0 their-p50-µs
BenchmarkStore/first/1-2   	       1	       200.0 p50-µs	       150.0 their-p50-µs
BenchmarkStore/far/1       	       1	      1500 p50-µs	      1000 their-p50-µs
PASS
`

func TestBarsShowTheRatioOfTheMedians(t *testing.T) {
	t.Parallel()
	picture, err := draw([]group{{"calls", []bar{{"near", "Store/first/1"}, {"far", "Store/far/1"}}}}, parse(output))
	testenv.Must(t, err)
	for _, want := range []string{"100 → 300 µs", `y="-4" width="380"`, "1000 → 1500 µs", `y="-4" width="190"`} {
		if !strings.Contains(string(picture), want) {
			t.Errorf("got %s\nwant %s in it", picture, want)
		}
	}
}

func TestMissingBenchmarkIsNamed(t *testing.T) {
	t.Parallel()
	_, err := draw([]group{{"calls", []bar{{"other", "Store/other"}}}}, parse(output))
	if err == nil || !strings.Contains(err.Error(), "Store/other") {
		t.Errorf("got %v, want an error that names the benchmark", err)
	}
}
