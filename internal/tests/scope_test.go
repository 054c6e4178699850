package tests_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
)

func TestOuterScopeIsRefusedWhereThereIsNone(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	wantError(t, idem.Do(t.Context(), "k", nothing, idem.On(op), idem.WithOuterScope()), idem.ErrConfig)
	wantError(t, idem.Do(t.Context(), "outer", func(ctx context.Context) error {
		return idem.Do(ctx, "k", nothing, idem.On(op), idem.WithOuterScope())
	}, idem.On(op)), idem.ErrConfig)

	_, err := idem.Wrap(op, "checkout", cartID, new(checkout).run, idem.WithOuterScope(), idem.Resumable(), idem.WithoutFingerprint())
	wantError(t, err, idem.ErrConfig)
}

// keysOfSellers returns what key returns in a step for each of two sellers.
func keysOfSellers(ctx context.Context, key func(context.Context, *idem.Attempt) string) (keys [2]string) {
	for i, seller := range []string{"ann", "bob"} {
		keys[i], _ = idem.Step(ctx, seller, func(ctx context.Context) (string, error) {
			run, _ := idem.FromContext(ctx)
			return key(ctx, run), nil
		})
	}
	return keys
}

func TestStepsHaveTheirOwnKeysWhichAReconcilerCanCompute(t *testing.T) {
	t.Parallel()
	var sent, computed [2]string
	op := memoryOperation(t, idem.AtMostOnce, reconcileAtOnce, idem.WithReconcile(func(ctx context.Context, _ string) (idem.Outcome, error) {
		run, _ := idem.FromContext(ctx)
		computed = [2]string{run.StepKey("charge", "ann"), run.StepKey("charge", "bob")}
		if run.StepKey("charge") != run.DownstreamKey("charge") {
			t.Error("outside of steps, StepKey differs from DownstreamKey")
		}
		return idem.Succeeded(nil), nil
	}))
	testenv.Must(t, twice(t, op, func(ctx context.Context, _ bool) error {
		sent = keysOfSellers(ctx, func(_ context.Context, run *idem.Attempt) string { return run.StepKey("charge") })
		return nil
	}))

	if sent[0] == sent[1] || sent != computed {
		t.Errorf("the steps sent %q, and the reconciler computed %q; want two different keys, the same for both", sent, computed)
	}
}

func TestInheritingTheScopeOfAMessageWithoutAKeyIsAHazard(t *testing.T) {
	t.Parallel()
	for scope, want := range map[string]int{"north": 0, identity.KeylessScope: 1} {
		observer, hazards := operations.CollectingTexts(idem.NoticeHazard)
		op := memoryOperation(t, idem.AtLeastOnce, observer)
		testenv.Must(t, idem.Do(t.Context(), "message", func(ctx context.Context) error {
			return idem.Do(ctx, "order-7", nothing, idem.On(op), idem.WithOuterScope())
		}, idem.On(op), idem.WithScope(scope)))
		if len(*hazards) != want {
			t.Errorf("%s: got the hazards %q, want %d", scope, *hazards, want)
		}
	}
}
