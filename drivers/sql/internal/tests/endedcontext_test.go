package tests_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func wantRefusalAfterEnd(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "transaction already ended") {
		t.Errorf("got %v, want an ErrConfig that says that the transaction already ended", err)
	}
}

// Background work often keeps its handler's context by way of context.WithoutCancel.
func TestCallWithTheContextOfAFinishedCallIsRefused(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		op, err := idem.New("payments", b, idem.ExactlyOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
		testenv.Must(t, err)
		pay, runs := pays("paid")

		for ending, result := range map[string]error{"committed": nil, "rolled back": errors.New("declined")} {
			// The channel holds the context of the call that finished last.
			finished := make(chan context.Context, 1)
			finish := func(ctx context.Context, key string) {
				err := idem.Do(ctx, key, func(ctx context.Context) error {
					finished <- context.WithoutCancel(ctx)
					return result
				}, idem.On(op))
				if !errors.Is(err, result) {
					t.Errorf("%s: got %v, want %v", key, err, result)
				}
			}

			finish(t.Context(), ending)
			_, err := idem.Execute(<-finished, "points", pay, idem.On(op))
			wantRefusalAfterEnd(t, err)

			testenv.Must(t, idem.Do(t.Context(), "around "+ending, func(ctx context.Context) error {
				finish(ctx, "nested and "+ending)
				_, err := idem.Execute(<-finished, "points", pay, idem.On(op))
				wantRefusalAfterEnd(t, err)
				return nil
			}, idem.On(op)))
		}

		if _, err := idem.Execute(t.Context(), "points", pay, idem.On(op)); err != nil || *runs != 1 {
			t.Errorf("with a new context, got %v after %d runs, want the first run to succeed", err, *runs)
		}
	})
}
