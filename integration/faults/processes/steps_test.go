package processes_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func trips(d driver.Driver) (*idem.Operation, error) {
	return idem.New("trips", d, idem.AtLeastOnce, longLease, longWait)
}

// trip returns a function with three steps, each of which has an effect.
func trip(ledger string, killAt killPoint) func(context.Context) (int, error) {
	return func(ctx context.Context) (sum int, err error) {
		for i, name := range []string{"flight", "hotel", "car"} {
			n, err := idem.Step(ctx, name, func(context.Context) (int, error) { return i + 1, effect(ledger, name, killAt) })
			if err != nil {
				return 0, err
			}
			sum += n
			killAt.reach("after " + name)
		}
		return sum, nil
	}
}

func steps(ctx context.Context, do task, d driver.Driver) error {
	op, err := trips(d)
	if err != nil {
		return err
	}
	_, err = idem.Execute(ctx, do.Key, trip(do.Ledger, do.KillAt), idem.On(op))
	return err
}

func TestRunAfterACrashSkipsFinishedSteps(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, where allstores.Place, d driver.Driver) {
		t.Helper()
		op, err := trips(d)
		testenv.Must(t, err)
		var wg sync.WaitGroup
		defer wg.Wait()
		for point, want := range map[string]map[string]int{
			"after flight": {"flight": 1, "hotel": 1, "car": 1},
			"after hotel":  {"flight": 1, "hotel": 1, "car": 1},
			"effect hotel": {"flight": 1, "hotel": 2, "car": 1}, // the step had its effect, but its result was not stored
			"after car":    {"flight": 1, "hotel": 1, "car": 1},
		} {
			do := task{Name: "steps", Where: where, Key: "died " + point, Ledger: filepath.Join(t.TempDir(), "ledger")}
			do.diesAt(t, point)
			died := counts(t, do.Ledger)
			wg.Go(func() {
				if err := resume(t.Context(), do, op, want); err != nil {
					t.Errorf("died %s: %v", point, err)
				}
				t.Logf("died %s: the ledger had %v, and has %v after the key has run again", point, died, counts(t, do.Ledger))
			})
		}
	})
}

// resume runs the key of a dead process again. Then it deletes the record and runs the key once
// more, which repeats all steps.
func resume(ctx context.Context, do task, op *idem.Operation, want map[string]int) error {
	for generation := range 2 {
		res, err := idem.ExecuteResult(ctx, do.Key, trip(do.Ledger, ""), idem.On(op))
		if err != nil || res.Value != 6 || res.Attempt != 2-generation {
			return fmt.Errorf("generation %d: %+v, %w", generation, res, err)
		}
		ran, err := readLedger(do.Ledger)
		if err != nil {
			return err
		}
		for name, n := range want {
			if ran[name] != n+generation {
				return fmt.Errorf("generation %d: %s ran %d times in all, want %d", generation, name, ran[name], n+generation)
			}
		}
		if err := op.Forget(ctx, do.Key); err != nil { // the next run repeats the steps
			return err
		}
	}
	return nil
}
