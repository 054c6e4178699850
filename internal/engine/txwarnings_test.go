package engine_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// watchingDatabase notices whether a function asks for its transaction, and whether it writes there.
type watchingDatabase struct{ *database }

type watchedTransaction struct{ used, written bool }

func (tx *watchedTransaction) Used() bool { return tx.used }
func (tx *watchedTransaction) MarkUsed()  { tx.used = true }

func (d watchingDatabase) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	tx := new(watchedTransaction)
	res, err := d.database.Transact(ctx, p, func(ctx context.Context, granted driver.ClaimResult) (driver.CompleteParams, error) {
		return fn(context.WithValue(ctx, driver.TransactionKey{}, tx), granted)
	})
	res.Complete.WroteNothing = !tx.written
	return res, err
}

func TestFunctionWhoseWritesMayEscapeItsTransactionCausesOneWarning(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		does    watchedTransaction
		returns error
		warning string
	}{
		"writes":                  {does: watchedTransaction{used: true, written: true}},
		"declines":                {returns: errDeclined},
		"only reads":              {does: watchedTransaction{used: true}, warning: "wrote nothing in its transaction"},
		"ignores the transaction": {warning: "without using its transaction"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			op := operationOn(t, watchingDatabase{newDatabase(t)}, idem.ExactlyOnce, storesDeclines, idem.WithLogger(log.Logger()))
			wantMatch(t, call(t.Context(), op, func(ctx context.Context) error {
				tx, _ := ctx.Value(driver.TransactionKey{}).(*watchedTransaction)
				*tx = row.does
				return row.returns
			}), row.returns)

			want := min(len(row.warning), 1)
			log.WantLines(t, want, "transaction")
			log.WantLines(t, want, "transaction", row.warning)
		})
	}
}

func TestNestedCallThatCommitsOnItsOwnCausesAWarning(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	for innerDB, want := range map[*database]int{db: 0, newDatabase(t): 1} {
		var log testenv.Log
		inner := operationOn(t, innerDB, idem.ExactlyOnce, idem.WithLogger(log.Logger()))
		testenv.Must(t, idem.Do(t.Context(), testenv.UniqueName(), func(ctx context.Context) error {
			return call(ctx, inner, succeed)
		}, idem.On(operationOn(t, db, idem.ExactlyOnce))))
		log.WantLines(t, want, "committed on its own")
	}
}
