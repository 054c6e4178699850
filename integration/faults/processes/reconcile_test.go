package processes_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// held returns an operation with PolicyHold. If the outcome of a key is unknown, the operation
// reads the ledger to find out whether the card was charged.
func held(d driver.Driver, ledger string, killAt killPoint) (*idem.Operation, error) {
	return idem.New("held", d, idem.AtLeastOnce, longLease, longWait,
		idem.WithFailurePolicy(idem.PolicyHold), idem.WithReconcileAfter(0), idem.WithReconcile(func(_ context.Context, key string) (idem.Outcome, error) {
			if err := effect(ledger+".asked", key, killAt); err != nil {
				return idem.Outcome{}, err
			}
			data, err := os.ReadFile(ledger)
			switch {
			case err == nil && strings.Contains(string(data), "charged "+key+"\n"):
				return idem.Succeeded("receipt of " + key), nil
			case err == nil || errors.Is(err, os.ErrNotExist):
				return idem.NotRun(), nil
			}
			return idem.Outcome{}, err
		}))
}

func pay(do task) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		do.KillAt.reach("entered")
		defer do.KillAt.reach("charged")
		return "receipt of " + do.Key, effect(do.Ledger, "charged "+do.Key, "")
	}
}

func charge(ctx context.Context, do task, d driver.Driver) error {
	op, err := held(d, do.Ledger, do.KillAt)
	if err != nil {
		return err
	}
	if err := op.Verify(ctx); err != nil { // otherwise, the call would fail if the check took five seconds
		return err
	}
	got, err := idem.Execute(ctx, do.Key, pay(do), idem.On(op))
	if err == nil && got != "receipt of "+do.Key {
		err = fmt.Errorf("the call returned %q", got)
	}
	return err
}

func TestKilledPaymentIsReconciledAndChargedOnce(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, where allstores.Place, d driver.Driver) {
		t.Helper()
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, row := range []struct {
			point string
			asked int
		}{
			{"entered", 1},        // there was no effect, so the function runs again
			{"charged", 1},        // the card was charged, but the outcome is not stored
			{"after Complete", 0}, // the outcome is stored
		} {
			do := task{Name: "charge", Where: where, Key: "died-" + strings.ReplaceAll(row.point, " ", "-"), Ledger: filepath.Join(t.TempDir(), "ledger")}
			do.diesAt(t, row.point)
			first, second := do.command(t), do.command(t)
			wg.Go(func() { // this process and two others call the key at the same time
				errs := make(chan error, 3)
				go func() { errs <- first.Run() }()
				go func() { errs <- second.Run() }()
				go func() { errs <- charge(t.Context(), do, d) }()
				for range 3 {
					if err := <-errs; err != nil {
						t.Error(err)
					}
				}
				n, asked := counts(t, do.Ledger), counts(t, do.Ledger+".asked")
				if n["charged "+do.Key] != 1 || asked[do.Key] != row.asked {
					t.Errorf("%s: charged %d times, asked %d times, want 1 and %d", row.point, n["charged "+do.Key], asked[do.Key], row.asked)
				}
				t.Logf("died %s: the ledger has %v, asked %v", row.point, n, asked)
			})
		}
	})
}

func TestNextProcessReconcilesIfTheFirstIsKilled(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, where allstores.Place, d driver.Driver) {
		t.Helper()
		do := task{Name: "charge", Where: where, Key: "pay-42", Ledger: filepath.Join(t.TempDir(), "ledger")}
		do.diesAt(t, "charged")
		plain := stores.Operation(t, "held", d, idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold), longLease, longWait)
		if _, err := idem.Execute(t.Context(), do.Key, pay(do), idem.On(plain)); !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Fatal("the outcome of the dead process should be unknown:", err)
		}
		do.diesAt(t, "effect "+do.Key) // the reconciler is about to read the ledger
		testenv.Must(t, charge(t.Context(), do, d))
		n, asked := counts(t, do.Ledger), counts(t, do.Ledger+".asked")
		if n["charged "+do.Key] != 1 || asked[do.Key] != 2 {
			t.Error(n, asked)
		}
		t.Logf("the ledger has %v, asked %v", n, asked)
	})
}
