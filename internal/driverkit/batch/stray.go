package batch

import (
	"context"
	"time"

	"github.com/idem-go/idem/internal/driverkit/traits"
)

// undoTimeout limits how long a caller waits for its stray claim to be undone, because its own
// lease is already running.
const undoTimeout = time.Second

// UndoStrayClaim calls undo for a claim that a batch sent to the default tenant instead of the
// caller's. Like the batch's context, the one that undo receives has no values, so the client's
// hooks send it to the same place. A failure is only logged, since the caller's own claim is fine.
func UndoStrayClaim(caller context.Context, log *traits.Log, undo func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
	defer cancel()
	defer context.AfterFunc(caller, cancel)()

	if err := undo(ctx); err != nil { //nolint:contextcheck // the caller's values would select its own tenant
		log.Logger().WarnContext(caller, "idem: a batch left a claim in the default tenant's records", "error", err,
			"hint", "make the client's hooks read the context in every request")
	}
}
