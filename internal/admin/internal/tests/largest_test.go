package tests_test

import (
	"math"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestLargestLimitCausesNoExtraSorting(t *testing.T) { //nolint:paralleltest // it counts all allocations
	const records = 2000
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
	for i := range records {
		run(t, op, strconv.Itoa(i), nil)
	}

	// Each comparison allocates, so allocations reveal how often the records are sorted.
	allocations := func(limit int) float64 {
		return testing.AllocsPerRun(1, func() {
			if page, err := s.List(t.Context(), admin.ListParams{Limit: limit}); err != nil || len(page.Records) != records {
				t.Fatalf("limit %d: got %d records and %v, want all %d", limit, len(page.Records), err, records)
			}
		})
	}
	if got, want := allocations(math.MaxInt), allocations(records); got > 1.25*want {
		t.Errorf("got %v allocations, want about %v", got, want)
	}
}
