package console_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const possibleEffect = "may have taken effect"

func TestReleasedAtMostOnceKeyIsShownAsWithoutEffect(t *testing.T) {
	t.Parallel()
	errUnreachable := errors.New("the provider cannot be reached")
	for want, steps := range map[string][]string{"had no effect.": nil, "had no effect apart from its finished steps.": {"reserve"}} {
		op, d := payments(t)
		_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (int, error) {
			for _, name := range steps {
				_, err := idem.Step(ctx, name, func(context.Context) (int, error) { return 1, nil })
				testenv.Must(t, err)
			}
			attempt, _ := idem.FromContext(ctx)
			testenv.Must(t, attempt.NoEffect())
			return 0, errUnreachable
		}, idem.On(op))
		if !errors.Is(err, errUnreachable) {
			t.Fatalf("got %v, want %v", err, errUnreachable)
		}

		s := open(t, d)
		if p := s.get(s.get("records").linkTo(t, "key=pay-42")); !p.says(want) || p.says(possibleEffect) {
			t.Errorf("got %s\nwant %q, and not %q", p.body, want, possibleEffect)
		}
	}
}

func TestReleasedAtLeastOnceKeyIsShownWithItsPossibleEffect(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	pay(t, stores.Operation(t, "payments", d, idem.AtLeastOnce), "pay-42", context.DeadlineExceeded)
	s := open(t, d)
	if p := s.get(s.get("records").linkTo(t, "key=pay-42")); !p.says(possibleEffect) {
		t.Errorf("got %s\nwant %q", p.body, possibleEffect)
	}
}
