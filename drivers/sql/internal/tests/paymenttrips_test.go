package tests_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// docs/reference/performance.md contains these numbers.
func TestNumberOfRoundTripsPerPayment(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		server        string
		steps         []string
		first, replay int
	}{
		{"postgres", nil, 2, 1},
		{"postgres", []string{"charge", "save"}, 6, 1},
		{"mysql", nil, 2, 2},
		{"mysql", []string{"charge", "save"}, 6, 2},
		{"mariadb", nil, 2, 1},
		{"mariadb", []string{"charge", "save"}, 6, 1},
	} {
		for _, s := range drivers(row.server) {
			t.Run(fmt.Sprintf("%s/%s/%d steps", row.server, s.driver, len(row.steps)), func(t *testing.T) {
				t.Parallel()
				b, proxy := s.through(t, s.open(t))
				b.db.SetMaxOpenConns(1)
				testenv.Must(t, testenv.ErrorOf(verify(b.Store)))
				pay := paymentWithSteps(t, b, row.steps)
				trips := func(order string) int {
					before := proxy.RoundTrips()
					testenv.Must(t, testenv.ErrorOf(pay(t.Context(), order)))
					return proxy.RoundTrips() - before
				}

				for _, order := range []string{"first", "second", "second"} { // these also prepare the statements
					trips(order)
				}
				if first, replay := trips("warm"), trips("warm"); first != row.first || replay != row.replay {
					t.Errorf("got %d and %d round trips, want %d and %d", first, replay, row.first, row.replay)
				}
			})
		}
	}
}

func paymentWithSteps(t *testing.T, b *testStore, steps []string) func(context.Context, string) (string, error) {
	t.Helper()
	op := stores.Operation(t, "payments", b.Store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever),
		idem.WithLeaseTTL(time.Hour)) // a renewal would add a round trip
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(func(order string) string { return order }), func(ctx context.Context, order string) (string, error) {
		for _, name := range steps {
			if _, err := idem.Step(ctx, name, func(context.Context) (string, error) { return name, nil }); err != nil {
				return "", err
			}
		}
		return "receipt for " + order, nil
	}, idem.UntilDone())
	testenv.Must(t, err)
	return pay
}
