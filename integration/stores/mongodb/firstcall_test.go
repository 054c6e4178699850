package mongodb

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFailoverBeforeTheFirstCallIsOnlyAnOutage(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it waits for an election")
	cluster := startCluster(t, 0, 3)
	impatient := options.Client().SetServerSelectionTimeout(time.Second)
	primary, err := cluster.Sets[0].Primary(t.Context())
	testenv.Must(t, err)
	store := mongotest.Store(t, mongotest.Connect(t, cluster.URL(), impatient), "records")
	op, err := idem.New("payments", store, idem.AtMostOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	testenv.Must(t, err)

	// With two of the three members gone, no election can end before the first call.
	secondary := cluster.Sets[0].Members[0]
	if secondary == primary {
		secondary = cluster.Sets[0].Members[1]
	}
	primary.Kill()
	secondary.Kill()

	charges := 0
	isPaid := func() bool {
		err := idem.Do(t.Context(), "order-7", func(context.Context) error { charges++; return nil }, idem.On(op))
		if err != nil && (!errors.Is(err, idem.ErrStore) || errors.Is(err, idem.ErrConfig)) {
			t.Fatalf("got %v, want only ErrStore", err)
		}
		return err == nil
	}
	if isPaid() {
		t.Fatal("the call succeeded without a primary")
	}

	testenv.Must(t, secondary.Start(t.Context()))
	pollUntil(t, "payment", isPaid)
	testenv.Must(t, op.Drain(t.Context()))
	if charges != 1 {
		t.Errorf("got %d charges, want 1", charges)
	}
}
