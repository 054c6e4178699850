package recipes_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// See "What your transaction can notice" in use-transactions.md.
func TestReplayedKeyIsForgottenOnlyIfItsTransactionCommits(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.MySQL)
	orders, ledger := stores.Operation(t, "orders", store, idem.ExactlyOnce), testenv.UniqueName()
	must(db.Exec("CREATE TABLE " + ledger + " (entry int)"))
	t.Cleanup(func() { must(db.Exec("DROP TABLE " + ledger)) })
	order := func(ctx context.Context) {
		testenv.Must(t, idem.Do(ctx, "order-7", func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			return testenv.ErrorOf(tx.ExecContext(ctx, "INSERT INTO "+ledger+" VALUES (1)"))
		}, idem.On(orders)))
	}
	replayAndForget := func(commit bool) {
		tx := must(db.BeginTxx(t.Context(), nil))
		defer tx.Rollback() //nolint:errcheck // it does nothing after a commit
		ctx := store.(*idemsql.Store).Join(t.Context(), tx)
		order(ctx)
		testenv.Must(t, orders.Forget(ctx, "order-7"))
		if commit {
			testenv.Must(t, tx.Commit())
		}
	}

	order(t.Context())
	replayAndForget(false)
	order(t.Context())
	testenv.Must(t, allstores.WantRows(db, ledger, 1))
	replayAndForget(true)
	order(t.Context())
	order(t.Context())
	testenv.Must(t, allstores.WantRows(db, ledger, 2))
}
