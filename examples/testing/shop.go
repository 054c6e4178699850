// Package shop has a payment with two effects and a handler that writes to SQL, whose crash tests
// are in shop_test.go. See docs/how-to/test-crashes.md.
package shop

import (
	"context"
	"errors"
	"net/http"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// Service calls another service that deduplicates requests by key.
type Service func(ctx context.Context, key string) (id string, err error)

// Pay charges the customer for an order, and ships it.
func Pay(ctx context.Context, payments *idem.Operation, charge, ship Service, order string) (parcel string, err error) {
	return idem.Execute(ctx, order, func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		if _, err := charge(ctx, attempt.StepKey("charge")); err != nil {
			return "", err
		}
		return ship(ctx, attempt.StepKey("ship"))
	}, idem.On(payments))
}

// Deposit records a deposit in its request's transaction.
func Deposit(_ http.ResponseWriter, r *http.Request) error {
	tx, ok := idemsql.Tx(r.Context())
	if !ok {
		return errors.New("a deposit needs the transaction of an ExactlyOnce operation")
	}
	_, err := tx.ExecContext(r.Context(), "INSERT INTO deposits VALUES (?)", r.URL.Query().Get("cents"))
	return err
}
