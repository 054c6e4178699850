package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/failing"
)

// withdrawExactlyOnce writes before it finds out whether the balance is enough, so a decline has
// something to roll back.
func withdrawExactlyOnce(ctx context.Context) error {
	tx, _ := idemsql.Tx(ctx)
	if err := exec(record)(ctx, tx.Tx); err != nil {
		return err
	}
	return withdraw(ctx, tx.Tx)
}

// storingDeclines returns an ExactlyOnce call of pay, whose declines are final.
func (s service) storingDeclines(pay func(context.Context) error) idemtest.Call {
	op, err := idem.New("wallets", s.process.Store(), idem.ExactlyOnce, quiet,
		idem.WithFailurePolicy(idem.PolicyCache), idem.ReplayableSentinel("declined", errDeclined))
	s.process.Must(err)
	return idemtest.Do(func(ctx context.Context) error { return idem.Do(ctx, "payment-1", pay, idem.On(op)) })
}

// readingFirst returns a handler that reads from the pool, which needs a second connection, before
// it withdraws.
func readingFirst(mistaken bool) func(service) idemtest.Call {
	return func(s service) idemtest.Call {
		return s.storingDeclines(func(ctx context.Context) error {
			if err := s.read(ctx); err != nil {
				return declineIf(mistaken, err)
			}
			return withdrawExactlyOnce(ctx)
		})
	}
}

func TestFailedStatementThatExactlyOnceStoresAsADeclineIsFound(t *testing.T) {
	t.Parallel()
	report := failing.Run(t, "outage_before_SELECT_accounts", func(t *testing.T) {
		t.Helper()
		newFileBank(t).explore(t, readingFirst(true))
	})
	failing.WantInOrder(t, report, "a temporary failure of SELECT accounts became the call's final outcome",
		"stores the failure", "If SELECT accounts fails unexpectedly, return a transient error")
}

func TestHandlerThatStoresOnlyRealDeclinesRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) bank{"sqlite": newFileBank, "postgres": newPostgresBank} {
		t.Run(name+" pays", func(t *testing.T) {
			t.Parallel()
			b := open(t)
			b.explore(t, readingFirst(false), b.endingWith(1500))
		})
		t.Run(name+" declines", func(t *testing.T) {
			t.Parallel()
			b := open(t)
			b.explore(t, readingFirst(false), b.startingWith(100), b.endingWith(100), idemtest.WantFailure())
		})
	}
}

func TestRerunWindowRaisesNoAlarmAroundATransaction(t *testing.T) {
	t.Parallel()
	b := newFileBank(t)
	b.explore(t, func(s service) idemtest.Call {
		orders, err := idem.New("orders", s.process.Store(), idem.AtLeastOnce, quiet,
			idem.WithRerunWindow(23*time.Hour), idem.WithRetention(30*24*time.Hour))
		s.process.Must(err)
		ledger, err := idem.New("ledger", s.process.Store(), idem.ExactlyOnce, quiet)
		s.process.Must(err)

		book := func(ctx context.Context) (bool, error) { return true, withdrawExactlyOnce(ctx) }
		order := func(ctx context.Context) error { return testenv.ErrorOf(idem.StepOn(ctx, ledger, "book", book)) }
		return idemtest.Do(func(ctx context.Context) error { return idem.Do(ctx, "order-1", order, idem.On(orders)) })
	}, b.endingWith(1500))
}
