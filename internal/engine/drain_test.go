package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// withWaitingOutcome returns an operation whose call succeeded, but whose store refuses the outcome.
func withWaitingOutcome(t *testing.T, alias idem.Alias) (*idem.Operation, *spy.Driver) {
	t.Helper()
	store := spy.New(t)
	store.Set(&store.CompleteHook, spy.Fails)
	op := stores.Operation(t, alias, store, idem.AtLeastOnce)
	testenv.Must(t, call(t.Context(), op, succeed))
	return op, store
}

func TestDrainReportsOnlyAnOutcomeThatWasGivenUpWhileItWaited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, _ := withWaitingOutcome(t, "payments")
		wantError(t, op.Drain(t.Context()), idem.ErrStore)
		testenv.Must(t, op.Drain(t.Context()))
	})
}

func TestDrainSucceedsIfTheOutcomeIsStoredLateOrItsKeyWasTakenOver(t *testing.T) {
	t.Parallel()
	for _, afterOutage := range []spy.Hook{nil, refusing(driver.ErrLost)} {
		synctest.Test(t, func(t *testing.T) {
			op, store := withWaitingOutcome(t, "payments")
			time.AfterFunc(10*time.Minute, func() { store.Set(&store.CompleteHook, afterOutage) })
			testenv.Must(t, op.Drain(t.Context()))
		})
	}
}

func TestRegistryDrainsEveryOperationAndReportsAnOutcomeThatAnyGaveUp(t *testing.T) {
	t.Parallel()
	for _, failing := range []idem.Alias{"charges", "refunds"} { // it's drained before or after payouts
		synctest.Test(t, func(t *testing.T) {
			lost, _ := withWaitingOutcome(t, failing)
			time.Sleep(30 * time.Minute)
			late, store := withWaitingOutcome(t, "payouts")
			time.AfterFunc(45*time.Minute, func() { store.Set(&store.CompleteHook, nil) })
			registry, err := idem.NewRegistry(lost, late)
			testenv.Must(t, err)

			wantEqual(t, "operation", idemError(t, registry.Drain(t.Context()), idem.ErrStore).Operation, failing)
			wantEqual(t, "state", recordOf(t, late).State, driver.StateCompleted)
		})
	}
}
