package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
)

// simulatedBank lets Explore count the transfers.
type simulatedBank struct{ transfer *idemtest.Effect }

func (b simulatedBank) Send(ctx context.Context, reference string, _ Payout) (Transfer, error) {
	id, err := b.transfer.Do(ctx, reference)
	return Transfer{ID: id}, err
}

func (b simulatedBank) Find(_ context.Context, reference string) (Transfer, bool, error) {
	id := b.transfer.Find(reference)
	return Transfer{ID: id}, id != "", nil
}

func TestPayoutSurvivesEveryFault(t *testing.T) {
	t.Parallel()
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "test.db")))
	t.Cleanup(func() { _ = db.Close() })
	db.MustExec(schema)
	db.MustExec(samplePayouts)

	build := func(process *idemtest.Process) idemtest.Call {
		transfer := process.Effect("transfer", idemtest.VisibleAfter(5*time.Minute)) // how long the bank's search can lag
		p := &payer{db: db, client: simulatedBank{transfer}}
		process.Must(p.setUp(t.Context(), process.Store()))
		process.Resume(p.payouts)
		return idemtest.Func(func(ctx context.Context) (Transfer, error) {
			return p.pay(ctx, Payout{ID: "payout-1", Account: "ann", Cents: 500})
		})
	}

	idemtest.Explore(t, build, withUnpaidRows(db), paidIfTransferred(db),
		idemtest.WithFailureError(func(err error) bool { return errors.As(err, new(*idem.ReplayedError)) }),
		idemtest.WithLateRetry(20*24*time.Hour),
		idemtest.WithEarlierVersions("testdata/pay")) // created by IDEMTEST_SAVE=1 go test -v
}

// withUnpaidRows resets the table and the store before each schedule.
func withUnpaidRows(db *sqlx.DB) idemtest.Option {
	return idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		store, err := idemsql.Open(tb.Context(), db)
		if err != nil {
			tb.Fatal(err)
		}
		db.MustExec("UPDATE payouts SET paid = NULL; DELETE FROM idem_records")
		return store
	})
}

func paidIfTransferred(db *sqlx.DB) idemtest.Option {
	return idemtest.WithCheck(func(end idemtest.End) error {
		var paid int
		err := db.Get(&paid, "SELECT count(*) FROM payouts WHERE paid")
		awaitsOperator := end.Unknown && paid == 0
		if err == nil && paid != end.Effects["transfer"] && !awaitsOperator {
			return fmt.Errorf("got %d paid rows for %d transfers", paid, end.Effects["transfer"])
		}
		return err
	})
}
