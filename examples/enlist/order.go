package enlist

import (
	"context"
	"database/sql"
	"errors"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// This file is for an order that must never be paid again under a new key, so it uses the order's
// ID as the key. Adapt the queries to your tables.

var (
	errDeclined    = errors.New("insufficient funds")
	errNeedsReview = errors.New("a transaction committed for this order, but the order has no payment")
)

// checkout pays each order at most once.
type checkout struct {
	service

	orders *idem.Operation
}

// newCheckout keeps its records in store, which is s.store unless a test simulates it.
func newCheckout(store driver.Driver, s service) (checkout, error) {
	orders, err := idem.New("orders", store, idem.AtLeastOnce, idem.WithOwnTransaction(),
		idem.WithRetention(idem.RetainForever),
		idem.WithFailurePolicy(idem.PolicyRelease)) // a stored decline would make the order unpayable forever
	return checkout{service: s, orders: orders}, err
}

// payOrder returns nil if the order is paid, now or earlier, and errDeclined if it isn't. After any
// other error, the order may be paid, so tell the client to retry.
func (c checkout) payOrder(ctx context.Context, customer, order string, amount int64) error {
	err := idem.Do(ctx, order, func(ctx context.Context) error {
		return c.debit(ctx, customer, order, amount)
	}, idem.On(c.orders), idem.WithScope(customer))
	if !errors.Is(err, idem.ErrResultOmitted) {
		return err
	}

	// An earlier call committed and then crashed or failed. Every later call receives this error,
	// so look up the order each time.
	var paid int64
	err = c.db.QueryRowContext(ctx, "SELECT amount FROM order_payments WHERE customer = $1 AND order_id = $2", customer, order).Scan(&paid)
	if errors.Is(err, sql.ErrNoRows) {
		return errNeedsReview
	}
	return err
}

func (c checkout) debit(ctx context.Context, customer, order string, amount int64) error {
	return inEnlistedTx(ctx, c.db, c.store, func(ctx context.Context, tx *sql.Tx) error {
		var left int64
		err := tx.QueryRowContext(ctx, "UPDATE accounts SET balance = balance - $1 WHERE customer = $2 RETURNING balance", amount, customer).Scan(&left)
		if err != nil {
			return err
		}
		if left < 0 {
			return errDeclined // a decline must roll back, because any commit uses up the order's key
		}
		_, err = tx.ExecContext(ctx, "INSERT INTO order_payments (customer, order_id, amount) VALUES ($1, $2, $3)", customer, order, amount)
		return err
	})
}

// inEnlistedTx commits if write succeeds. Use it only for the transaction that makes the change.
func inEnlistedTx(ctx context.Context, db *sql.DB, store *idemsql.Store, write func(context.Context, *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it does nothing after a commit
	if ctx, err = store.Enlist(ctx, tx); err != nil {
		return err
	}
	if err := write(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}
