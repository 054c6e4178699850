package idemsql

import (
	"context"
	"testing"

	"github.com/idem-go/idem/internal/driverkit/nativesql"
)

// txCancelledBeforeRollback cancels its context at the last moment, so that database/sql may roll
// back in the background.
type txCancelledBeforeRollback struct {
	nativesql.Tx

	cancel func()
}

func (tx txCancelledBeforeRollback) Rollback(ctx context.Context) error {
	tx.cancel()
	return tx.Tx.Rollback(ctx)
}

func TestConnectionIsDiscardedIfItsTransactionIsCancelledJustBeforeTheRollback(t *testing.T) {
	t.Parallel()
	store := newStore(t)

	for _, cancelled := range []bool{false, true} {
		owned, err := store.db.newTx(t.Context(), &store.db.pool)
		if err != nil {
			t.Fatal(err)
		}
		if err := owned.begin(t.Context()); err != nil {
			t.Fatal(err)
		}
		if cancelled {
			owned.tx = txCancelledBeforeRollback{Tx: owned.tx, cancel: owned.conn.Cancel}
		}
		owned.end()
		if discarded := owned.conn.Discarded(); discarded != cancelled {
			t.Errorf("the transaction was cancelled: %v, but its connection was discarded: %v", cancelled, discarded)
		}
	}
}
