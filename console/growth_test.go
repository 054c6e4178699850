package console_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
)

//nolint:paralleltest // it measures the memory of the process
func TestPageOfADeepResultGrowsLinearly(t *testing.T) {
	op, d := payments(t)
	s := open(t, d, console.WithResults())
	allocatedAt := func(depth int) uint64 {
		var result []any
		for range depth {
			result = []any{1, 2, 3, 4, 5, 6, 7, 8, result}
		}
		key := strconv.Itoa(depth)
		_, err := idem.Execute(t.Context(), key, func(context.Context) ([]any, error) { return result, nil }, idem.On(op))
		testenv.Must(t, err)
		if p := pageOf(t, s, key); !p.says("8,") { // the first request also parses the templates
			t.Fatalf("%d levels: got %.2000s, want the result", depth, p.body)
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		pageOf(t, s, key)
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}

	// Quadratic growth would be about 100 times, and the limit leaves room for buffers that grow in
	// steps.
	if small, large := allocatedAt(50), allocatedAt(500); large > 25*small {
		t.Errorf("allocated %d bytes at 50 levels, and %d at 500; want at most 25 times as much", small, large)
	}
}
