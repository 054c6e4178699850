package tests_test

import (
	"context"
	"errors"
	"go/token"
	"strings"
	"testing"

	"github.com/idem-go/idem"
)

func TestNameOfAReplayedErrorIsNoUnexportedTypeOfIdem(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	var steps stepLog

	// The second run replays the failure of the step, and returns it.
	_ = twice(t, op, func(ctx context.Context, _ bool) error {
		declined := steps.step(ctx, "charge", idem.Permanent(errDeclined))
		return errors.Join(declined, steps.step(ctx, "release", nil))
	})
	steps.want(t, "charge", "release")

	err := idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op))
	var replayed *idem.ReplayedError
	if !errors.As(err, &replayed) {
		t.Fatalf("got %v, want a replayed error", err)
	}
	if name, ofIdem := strings.CutPrefix(replayed.Name, "*idem."); ofIdem && !token.IsExported(name) {
		t.Errorf("got the name %q, want a type that a caller can look up", replayed.Name)
	}
}
