package idem_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// CardError is the provider's answer to a payment that it declines.
type CardError struct{ Code string }

func (e *CardError) Error() string { return "card declined: " + e.Code }

// Three options decide what a duplicate gets after a failure. A replayable error is permanent, and keeps its type in a
// replay. The classifier declares other errors permanent. The failure policy stores permanent failures, and lets a retry
// run the function again after all others.
func ExampleWrap_replayableErrorClassifierAndPolicy() {
	errClosed := errors.New("account closed")
	failures := map[string]error{"order-1": &CardError{Code: "expired"}, "order-2": errClosed, "order-3": errors.New("provider is down")}
	charge := func(_ context.Context, order string) (string, error) {
		fmt.Println("charging", order)
		return "", failures[order]
	}

	store, _ := idemmemory.New()
	payments, _ := idem.New("payments", store, idem.AtLeastOnce,
		idem.Replayable[*CardError]("card_declined"),
		idem.WithClassifier(func(err error) idem.FailureKind {
			if errors.Is(err, errClosed) {
				return idem.KindDomain // permanent
			}
			return idem.KindUnknown // under Strict, all other errors are transient
		}),
		idem.WithFailurePolicy(idem.PolicyCache))
	chargeOnce, _ := idem.Wrap(payments, "charge", idem.KeyOf(func(order string) string { return order }), charge)

	for _, order := range []string{"order-1", "order-2", "order-3"} {
		_, _ = chargeOnce(context.Background(), order)
		_, err := chargeOnce(context.Background(), order) // the client retries
		fmt.Printf("  retry: %v (a *CardError: %v)\n", err, errors.As(err, new(*CardError)))
	}
	// Output:
	// charging order-1
	//   retry: card declined: expired (a *CardError: true)
	// charging order-2
	//   retry: account closed (a *CardError: false)
	// charging order-3
	// charging order-3
	//   retry: provider is down (a *CardError: false)
}
