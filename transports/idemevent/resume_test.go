package idemevent_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
)

func TestResumedListenerDoesNotRunAgainAfterItHasSucceeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithWait(time.Minute))
		var runs atomic.Int64
		resumed := make(chan struct{}, 10)
		ship := func(ctx context.Context, _ orderPaid) error {
			if runs.Add(1) > 1 {
				resumed <- struct{}{}
				return nil
			}
			_, err := idem.Step(ctx, "pack", func(context.Context) (int, error) { return 1, nil })
			testenv.Must(t, err)
			return io.ErrUnexpectedEOF
		}
		handle, err := idemevent.Listener(op, "ship", ship, idemevent.With[orderPaid](idem.Resumable()), compared[orderPaid]())
		testenv.Must(t, err)
		_ = handle(t.Context(), orderPaid{ID: "7"}) // fails after its first step

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error)
		go func() { ended <- op.Resume(ctx) }()
		select {
		case <-resumed:
		case err := <-ended:
			t.Fatalf("Resume ended before it ran the function: %v", err)
		}
		_ = handle(t.Context(), orderPaid{ID: "7"}) // waits for the resumed run
		cancel()
		testenv.Must(t, <-ended)
		if runs.Load() != 2 {
			t.Errorf("got %d runs, want 2: the failed one and the resumed one", runs.Load())
		}
	})
}
