package listings_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
)

func TestExactlyOnceGuideInsertsNothingForALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "use-transactions.md", "exactlyonce_test.go", "idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (id int64")
	synctest.Test(t, func(t *testing.T) {
		ctx, db := t.Context(), bubbledb.New(t)
		testenv.Must(t, testenv.ErrorOf(db.ExecContext(ctx, "CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT)")))

		for _, delay := range []time.Duration{0, forgetful.LateRetry} {
			time.Sleep(delay)
			store, err := idemsql.Open(ctx, db) // your *sql.DB or *sqlx.DB
			testenv.Must(t, err)
			orders, err := idem.New("orders", store, idem.ExactlyOnce,
				idem.WithRetention(7*24*time.Hour)) // longer than anyone retries
			testenv.Must(t, err)

			insert := idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (id int64, err error) {
				err = tx.GetContext(ctx, &id, "INSERT INTO orders (item) VALUES ($1) RETURNING id", "tea")
				return id, err
			})
			id, err := idem.Execute(ctx, "order-7", insert, idem.On(orders))
			if id != 1 || err != nil {
				t.Errorf("after %v, got order %d and %v, want the first order", delay, id, err)
			}
		}
	})
}
