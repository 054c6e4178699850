package idem_test

import (
	"context"
	"fmt"
	"log"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// The client sends the same order twice. The card is charged once, and both calls return the receipt.
func Example() {
	store, err := idemmemory.New()
	if err != nil {
		log.Fatal(err)
	}
	payments, err := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict())
	if err != nil {
		log.Fatal(err)
	}

	for range 2 { // the client retries
		receipt, err := idem.Execute(context.Background(), "order-7", func(context.Context) (string, error) {
			fmt.Println("charging the card")
			return "receipt 1", nil
		}, idem.On(payments))
		fmt.Println(receipt, err)
	}
	// Output:
	// charging the card
	// receipt 1 <nil>
	// receipt 1 <nil>
}

// A client uses the key of its first request for a second, different request. With a fingerprint, the second request
// gets an error instead of the result of the first.
func ExampleWithFingerprint() {
	store, _ := idemmemory.New()
	payments, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict())
	charge := func(context.Context) (string, error) { return "charged", nil }

	type request struct{ Cents int }
	for _, r := range []request{{Cents: 500}, {Cents: 900}} {
		_, err := idem.Execute(context.Background(), "order-7", charge, idem.On(payments), idem.WithFingerprint(r))
		fmt.Println(err)
	}
	// Output:
	// <nil>
	// idem: payments "order-7": the key was used for another request: use a new key for a new request
}

// A registry collects the operations of a program. A call then selects its operation by name. Without a name, it uses
// the default operation, which is the first argument of NewRegistry.
func ExampleNewRegistry() {
	store, _ := idemmemory.New()
	payments, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict())
	mails, _ := idem.NewOperation("mails", store, idem.AtMostOnce, idem.Strict())
	registry, err := idem.NewRegistry(payments, mails)
	if err != nil {
		log.Fatal(err)
	}
	ctx := idem.ContextWithRegistry(context.Background(), registry)
	work := func(context.Context) (string, error) { return "done", nil }

	res, err := idem.ExecuteResult(ctx, "order-7", work, idem.Alias("mails"))
	fmt.Println(res.Operation, res.Value, err)
	res, err = idem.ExecuteResult(ctx, "order-7", work)
	fmt.Println(res.Operation, res.Value, err)
	// Output:
	// mails done <nil>
	// payments done <nil>
}

// The card is charged, but the mail server is down. The next call does not charge the card again: it gets the result of
// the finished step.
func ExampleStep() {
	store, _ := idemmemory.New()
	orders, _ := idem.NewOperation("orders", store, idem.AtLeastOnce, idem.Strict())

	mailServerIsDown := true
	for range 2 { // the client retries
		err := idem.Do(context.Background(), "order-7", func(ctx context.Context) error {
			receipt, err := idem.Step(ctx, "charge", func(context.Context) (string, error) {
				fmt.Println("charging the card")
				return "receipt 1", nil
			})
			if err != nil {
				return err
			}
			if mailServerIsDown {
				mailServerIsDown = false
				return fmt.Errorf("mail server: %w", context.DeadlineExceeded)
			}
			fmt.Println("sending", receipt)
			return nil
		}, idem.On(orders))
		fmt.Println(err)
	}
	// Output:
	// charging the card
	// mail server: context deadline exceeded
	// sending receipt 1
	// <nil>
}
