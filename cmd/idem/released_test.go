package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

const possibleEffect = "may have taken effect"

// releaseWithoutEffect runs a function that finishes the steps, and then cannot reach its provider.
func releaseWithoutEffect(t *testing.T, op *idem.Operation, key string, steps ...string) {
	t.Helper()
	errUnreachable := errors.New("the provider cannot be reached")
	_, err := idem.Execute(t.Context(), key, func(ctx context.Context) (int, error) {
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
}

func TestReleasedAtMostOnceKeyIsShownAsWithoutEffect(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, name idem.Alias) {
		t.Helper()
		op := operation(t, open(t, address), name, idem.AtMostOnce)
		on := func(args ...string) []string { return append(args, "--store", address, "--operation", string(name)) }
		releaseWithoutEffect(t, op, "by-function")
		releaseWithoutEffect(t, op, "after-step", "reserve")
		attempt(t, op, "by-operator", context.DeadlineExceeded)
		if got := command(t, on("resolve", "by-operator", "--not-run", "--why", "the bank says so", "--yes")...); got.status != 0 {
			t.Fatalf("got %+v, want the status 0", got)
		}

		for key, want := range map[string]string{
			"by-function": "had no effect;", "by-operator": "had no effect;", "after-step": "had no effect apart from its finished steps;",
		} {
			if got := command(t, on("show", key)...).stdout; !strings.Contains(got, want) || strings.Contains(got, possibleEffect) {
				t.Errorf("got\n%swant %q, and not %q", got, want, possibleEffect)
			}
		}
	})
}

func TestReleasedAtLeastOnceKeyIsShownWithItsPossibleEffect(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	attempt(t, operation(t, open(t, address), "payments", idem.AtLeastOnce), "pay-42", context.DeadlineExceeded)
	if got := command(t, "show", "pay-42", "--store", address).stdout; !strings.Contains(got, possibleEffect) {
		t.Errorf("got\n%swant %q", got, possibleEffect)
	}
}
