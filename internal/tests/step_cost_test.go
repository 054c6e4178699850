package tests_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkFailedSteps runs a payroll in which a tenth of the steps fail. Ten times as many steps
// should cost ten times as much.
func BenchmarkFailedSteps(b *testing.B) {
	for _, c := range []struct {
		name     string
		failures []error // the failing steps return these in turn
	}{
		{"declined", []error{errDeclined}},
		{"timed out", []error{errSagaTimeout}},
		{"both", []error{errDeclined, errSagaTimeout}},
	} {
		for _, people := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", c.name, people), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					op := stores.Operation(b, "payroll", stores.Memory(b), idem.AtLeastOnce, namesDeclined, idem.WithLogger(slog.New(slog.DiscardHandler)))
					err := idem.Do(b.Context(), "march", func(ctx context.Context) error { return payEach(ctx, people, c.failures) }, idem.On(op))
					if want := c.failures[len(c.failures)-1]; !errors.Is(err, want) {
						b.Fatalf("got %v, want %v", err, want)
					}
				}
			})
		}
	}
}

func payEach(ctx context.Context, people int, failures []error) error {
	errs := make([]error, people)
	for person := range people {
		var failure error
		if person%10 == 0 {
			failure = fmt.Errorf("person %d: %w", person, failures[person/10%len(failures)])
		}
		errs[person] = sagaStep(ctx, strconv.Itoa(person), failsWith(failure))
	}
	return errors.Join(errs...)
}
