package processes_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

const (
	withdrawalCents = 500
	depositCents    = 2_000
)

var errNoFunds = errors.New("insufficient funds")

// transactionPointDriver reaches a point before and after the end of each transaction whose claim
// is granted.
type transactionPointDriver struct {
	driver.Driver

	killAt       killPoint
	transactions int
}

func (d *transactionPointDriver) Unwrap() driver.Driver { return d.Driver }

func (d *transactionPointDriver) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	transactor, _ := driver.As[driver.Transactor](d.Driver)
	granted := false
	res, err := transactor.Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		granted = true
		d.transactions++
		defer d.killAt.reach(fmt.Sprint("before the end of transaction ", d.transactions))
		return fn(ctx, claim)
	})
	if granted {
		d.killAt.reach(fmt.Sprint("after transaction ", d.transactions))
	}
	return res, err
}

// entriesTable has a row for each deposit and withdrawal. Each key has an account of its own.
func entriesTable(where allstores.Place) string { return where.Table + "_entries" }

func addEntry(ctx context.Context, db sqlx.ExtContext, do task, cents int) error {
	return testenv.ErrorOf(db.ExecContext(ctx, db.Rebind("INSERT INTO "+entriesTable(do.Where)+" (account, cents) VALUES (?, ?)"), do.Key, cents))
}

func readBalance(ctx context.Context, db sqlx.ExtContext, do task) (cents int, err error) {
	query := db.Rebind("SELECT COALESCE(SUM(cents), 0) FROM " + entriesTable(do.Where) + " WHERE account = ?")
	err = sqlx.GetContext(ctx, db, &cents, query, do.Key)
	return cents, err
}

// withdraw writes the answer that its caller receives to the ledger.
func withdraw(ctx context.Context, do task, d driver.Driver) error {
	op, err := idem.New("withdrawals", &transactionPointDriver{Driver: d, killAt: do.KillAt}, idem.ExactlyOnce, longWait,
		idem.WithFailurePolicy(idem.PolicyCache), idem.ReplayableSentinel("funds", errNoFunds))
	if err != nil {
		return err
	}

	err = idem.Do(ctx, do.Key, func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		if err := addEntry(ctx, tx, do, -withdrawalCents); err != nil {
			return err
		}
		balance, err := readBalance(ctx, tx, do)
		if err == nil && balance < 0 {
			return errNoFunds
		}
		return err
	}, idem.On(op))

	switch {
	case err == nil:
		return effect(do.Ledger, "paid", "")
	case errors.Is(err, errNoFunds):
		return effect(do.Ledger, "declined", "")
	}
	return err
}

func TestCallersAgreeAfterAProcessIsKilledWhileItStoresADecline(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		where := allstores.NewPlace(t, name)
		store := where.Open(t, idemsql.WithSweep(0))
		store.DB.MustExec("CREATE TABLE " + entriesTable(where) + " (account VARCHAR(40) NOT NULL, cents INTEGER NOT NULL)")
		t.Cleanup(func() { store.DB.MustExec("DROP TABLE " + entriesTable(where)) })

		// The first transaction rolls the withdrawal back, and the second one stores the decline.
		for i, row := range []struct {
			point                string
			retriesBeforeDeposit bool
			want                 string
		}{
			{point: "before the end of transaction 1", want: "paid"},
			{point: "after transaction 1", want: "paid"},
			{point: "after transaction 1", retriesBeforeDeposit: true, want: "declined"},
			{point: "before the end of transaction 2", want: "paid"},
			{point: "before the end of transaction 2", retriesBeforeDeposit: true, want: "declined"},
			{point: "after transaction 2", want: "declined"},
		} {
			do := task{Name: "withdraw", Where: where, Key: fmt.Sprint("withdrawal-", i), Ledger: filepath.Join(t.TempDir(), "answers")}
			do.diesAt(t, row.point)

			callers := 0
			var all sync.WaitGroup
			call := func() {
				callers++
				all.Go(func() {
					if err := withdraw(t.Context(), do, store.Driver); err != nil {
						t.Errorf("%+v: got %v, want an answer", row, err)
					}
				})
			}
			if row.retriesBeforeDeposit {
				call()
				all.Wait()
			}
			testenv.Must(t, addEntry(t.Context(), store.DB, do, depositCents))
			for range 3 {
				call()
			}
			all.Wait()

			if got := counts(t, do.Ledger); len(got) != 1 || got[row.want] != callers {
				t.Errorf("%+v: got the answers %v, want %q for all %d callers", row, got, row.want, callers)
			}
			want := depositCents
			if row.want == "paid" {
				want -= withdrawalCents
			}
			if got, err := readBalance(t.Context(), store.DB, do); err != nil || got != want {
				t.Errorf("%+v: got the balance %d, %v, want %d", row, got, err, want)
			}
		}
	})
}
