package batch_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

func TestSlowUndoOutlastsItsCallerWithoutDelayingIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		caller, leave := context.WithCancel(t.Context())
		began, result := time.Now(), make(chan error)
		batch.UndoStrayClaim(caller, nil, func(ctx context.Context) error {
			time.Sleep(30 * time.Second)
			result <- ctx.Err()
			return nil
		})
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the caller waited for %v, want a second at most", waited)
		}
		leave()
		if err := <-result; err != nil {
			t.Errorf("the undo's context ended with %v, so the claim would stay", err)
		}
	})
}

func TestPanicInAnUndoIsLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lines strings.Builder
		var log traits.Log
		log.Adopt(slog.New(slog.NewTextHandler(&lines, nil)))
		batch.UndoStrayClaim(t.Context(), &log, func(context.Context) error { panic("no tenant") })
		if !strings.Contains(lines.String(), "panic: no tenant") {
			t.Errorf("got the log %q, want the panic", &lines)
		}
	})
}
