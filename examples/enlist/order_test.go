package enlist

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

// newTestCheckout returns a checkout whose only customer, ann, has the given balance.
func newTestCheckout(t *testing.T, balance int) checkout {
	t.Helper()
	s := newShop(t, balance)
	c, err := newCheckout(s.store, s)
	testenv.Must(t, err)
	return c
}

func newShop(tb testing.TB, balance int) service {
	tb.Helper()
	s := newSQLiteService(tb)
	db := s.store.DB()
	db.MustExec("CREATE TABLE accounts (customer TEXT, balance BIGINT)")
	db.MustExec("CREATE TABLE order_payments (customer TEXT, order_id TEXT, amount BIGINT)")
	db.MustExec("INSERT INTO accounts VALUES ('ann', $1)", balance)
	return s
}

func TestOrderFollowsTheRules(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after int
		opts          []idemtest.Option
	}{
		"paid":     {before: 2000, after: 1500, opts: []idemtest.Option{idemtest.WithEarlierVersions("testdata/order")}},
		"declined": {before: 100, after: 100, opts: []idemtest.Option{idemtest.WantFailure()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var s service
			newStore := idemtest.WithStore(func(tb testing.TB) driver.Driver {
				tb.Helper()
				s = newShop(tb, c.before)
				return s.store
			})
			checkBalance := idemtest.WithCheck(func(idemtest.End) error {
				var balance int
				if err := s.db.QueryRow("SELECT balance FROM accounts").Scan(&balance); err != nil || balance == c.after {
					return err
				}
				return fmt.Errorf("the balance is %d, want %d", balance, c.after)
			})

			idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
				checkout, err := newCheckout(p.Store(), service{db: p.DB(s.db), store: s.store})
				p.Must(err)
				return idemtest.Do(func(ctx context.Context) error { return checkout.payOrder(ctx, "ann", "order-7", 500) })
			}, append(c.opts, newStore, checkBalance, idemtest.WithLateRetry(365*24*time.Hour))...)
		})
	}
}

func TestDeclinedOrderCanBePaidOnceAfterATopUp(t *testing.T) {
	t.Parallel()
	c := newTestCheckout(t, 100)
	if err := c.payOrder(t.Context(), "ann", "order-7", 500); !errors.Is(err, errDeclined) {
		t.Fatalf("got %v, want %v", err, errDeclined)
	}

	c.store.DB().MustExec("UPDATE accounts SET balance = balance + 1000")
	for range 2 {
		testenv.Must(t, c.payOrder(t.Context(), "ann", "order-7", 500))
	}
	crowd.WantNumber(t, c.db, "SELECT balance FROM accounts", 600)
}

func TestCustomersWithTheSameOrderIDEachPay(t *testing.T) {
	t.Parallel()
	c := newTestCheckout(t, 1000)
	c.store.DB().MustExec("INSERT INTO accounts VALUES ('bob', 1000)")
	testenv.Must(t, c.payOrder(t.Context(), "ann", "order-1", 100))
	testenv.Must(t, c.payOrder(t.Context(), "bob", "order-1", 200))
	crowd.WantNumber(t, c.db, "SELECT sum(amount) FROM order_payments", 300)
}

func TestOrderThatCommittedWithoutAResultIsReportedAsPaid(t *testing.T) {
	t.Parallel()
	c := newTestCheckout(t, 1000)
	interrupted := errors.New("interrupted after the commit")
	err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
		return errors.Join(c.debit(ctx, "ann", "order-7", 500), interrupted)
	}, idem.On(c.orders), idem.WithScope("ann"))
	if !errors.Is(err, interrupted) {
		t.Fatalf("got %v, want %v", err, interrupted)
	}

	for range 2 {
		testenv.Must(t, c.payOrder(t.Context(), "ann", "order-7", 500))
	}
	crowd.WantNumber(t, c.db, "SELECT balance FROM accounts", 500)

	c.store.DB().MustExec("DELETE FROM order_payments")
	if err := c.payOrder(t.Context(), "ann", "order-7", 500); !errors.Is(err, errNeedsReview) {
		t.Errorf("without a payment: got %v, want %v", err, errNeedsReview)
	}
}
