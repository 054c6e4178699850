package batch

import (
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem/internal/driverkit/traits"
)

const (
	// undoWait limits how long a caller waits for its stray claim to be undone, because its own
	// lease is already running.
	undoWait = time.Second
	// undoTimeout is long enough for a whole batch's claims to be undone through a busy pool.
	undoTimeout = time.Minute
)

// UndoStrayClaim calls undo for a claim that a batch sent to the default tenant instead of the
// caller's. Like the batch's context, the one that undo receives has no values, so the client's
// hooks send it to the same place. A slow undo continues in the background, and a failure is only
// logged, since the caller's own claim is fine.
func UndoStrayClaim(caller context.Context, log *traits.Log, undo func(context.Context) error) {
	done := make(chan struct{})
	go func() { //nolint:contextcheck,gosec // the caller's values would select its own tenant
		defer close(done)
		ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
		defer cancel()

		if err := withoutPanic(ctx, undo); err != nil {
			log.Logger().WarnContext(ctx, "idem: a batch left a claim in the default tenant's records", "error", err,
				"hint", "make the client's hooks read the context in every request")
		}
	}()

	select {
	case <-done:
	case <-caller.Done():
	case <-time.After(undoWait):
	}
}

// withoutPanic keeps a hook's panic from ending the process, since no caller can recover it here.
func withoutPanic(ctx context.Context, undo func(context.Context) error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	return undo(ctx)
}
