package idem_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// The bank does not answer, so the outcome of the transfer is unknown. The next call does not transfer the money again.
// It asks the bank what happened, stores that outcome and returns it.
func ExampleWithReconcile() {
	store, _ := idemmemory.New()
	transfers, _ := idem.NewOperation("transfers", store, idem.AtMostOnce, idem.Strict(),
		idem.WithReconcile(func(_ context.Context, key string) (idem.Outcome, error) {
			fmt.Println("asking the bank for", key)
			return idem.Succeeded("booked"), nil // or Failed(err), or NotRun()
		}),
		idem.WithReconcileAfter(0)) // with a real bank, wait until no request can be on its way
	for range 3 {
		status, err := idem.Execute(context.Background(), "tx-1", func(context.Context) (string, error) {
			return "", context.DeadlineExceeded // the bank has not answered in time
		}, idem.On(transfers))
		fmt.Printf("%q, %v\n", status, err)
	}
	// Output:
	// "", context deadline exceeded
	// asking the bank for tx-1
	// "booked", <nil>
	// "booked", <nil>
}

// A strict operation stores only the failures that the program declares permanent. This classifier declares one, so a
// duplicate gets it, and the function does not run again.
func ExampleWithClassifier() {
	errLimit, errFrozen := errors.New("rate limit reached"), errors.New("the account is frozen")
	store, _ := idemmemory.New()
	payments, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict(), idem.WithClassifier(func(err error) idem.FailureKind {
		if errors.Is(err, errFrozen) {
			return idem.KindDomain // permanent: store it
		}
		return idem.KindUnknown // let idem decide
	}))
	for _, failure := range []error{errLimit, errFrozen, nil} {
		fmt.Println(idem.Do(context.Background(), "order-7", func(context.Context) error { return failure }, idem.On(payments)))
	}
	// Output:
	// rate limit reached
	// the account is frozen
	// the account is frozen
}

// Outcomes are encrypted before they are stored. To change the encryption key, put the new one first, and keep the old
// one until all outcomes that it has encrypted have expired. Without the old key, a call cannot read the outcome, and
// does not run the function again.
func ExampleWithTransforms() {
	october := aead.Key{ID: "2026-10", Secret: bytes.Repeat([]byte{1}, aead.SecretSize)} // use random secrets
	november := aead.Key{ID: "2026-11", Secret: bytes.Repeat([]byte{2}, aead.SecretSize)}

	store, _ := idemmemory.New()
	issueCard := func(keys ...aead.Key) {
		encryption, _ := aead.New(keys[0], keys[1:]...)
		cards, _ := idem.NewOperation("cards", store, idem.AtLeastOnce, idem.Strict(), idem.WithTransforms(encryption))
		number, err := idem.Execute(context.Background(), "card-1", func(context.Context) (string, error) {
			fmt.Println("issuing a card")
			return "4111", nil
		}, idem.On(cards))
		fmt.Printf("%q, unreadable: %v\n", number, errors.Is(err, idem.ErrUnreadable))
	}
	issueCard(october)
	issueCard(november, october)
	issueCard(november)
	// Output:
	// issuing a card
	// "4111", unreadable: false
	// "4111", unreadable: false
	// "", unreadable: true
}

// A new version of the program has renamed the type of the results. It lists the former name, so it can read the
// results that the old version has stored.
func ExampleWithTypeName() {
	type receipt struct{ Cents int }
	store, _ := idemmemory.New()
	ctx := context.Background()
	before, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict(), idem.WithTypeName[receipt]("receipt"))
	_, _ = idem.Execute(ctx, "order-7", func(context.Context) (receipt, error) { return receipt{500}, nil }, idem.On(before))

	type receiptV2 struct {
		Cents    int
		Currency string
	}
	after, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict(), idem.WithTypeName[receiptV2]("receipt.v2", "receipt"))
	got, err := idem.Execute(ctx, "order-7", func(context.Context) (receiptV2, error) { return receiptV2{}, nil }, idem.On(after))
	fmt.Printf("%+v %v\n", got, err)
	// Output:
	// {Cents:500 Currency:} <nil>
}
