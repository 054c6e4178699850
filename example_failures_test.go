package idem_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// idem stores a permanent failure, such as "card declined", and returns it to duplicates. After a transient
// failure, such as a timeout, the next call runs the function again.
func Example_failures() {
	store, _ := idemmemory.New()
	payments, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict())

	callTwice := func(key string, failure error) {
		for range 2 {
			err := idem.Do(context.Background(), key, func(context.Context) error {
				fmt.Println("charging", key)
				return failure
			}, idem.On(payments))
			replayed := errors.As(err, new(*idem.ReplayedError))
			fmt.Printf("  %v, replayed: %v\n", err, replayed)
		}
	}
	callTwice("order-7", idem.Permanent(errors.New("card declined")))
	callTwice("order-8", context.DeadlineExceeded)
	// Output:
	// charging order-7
	//   card declined, replayed: false
	//   card declined, replayed: true
	// charging order-8
	//   context deadline exceeded, replayed: false
	// charging order-8
	//   context deadline exceeded, replayed: false
}

// The bank does not answer, so nobody knows whether the money was moved. Under AtMostOnce, the function does not run
// again. Somebody reads the bank's statement and records the outcome, and the next call returns it.
func ExampleOperation_Resolve() {
	store, _ := idemmemory.New()
	transfers, _ := idem.NewOperation("transfers", store, idem.AtMostOnce, idem.Strict())
	ctx := context.Background()
	transfer := func(context.Context) (string, error) {
		return "", context.DeadlineExceeded // the bank has not answered in time
	}

	_, err := idem.Execute(ctx, "tx-1", transfer, idem.On(transfers))
	fmt.Println(err)
	_, err = idem.Execute(ctx, "tx-1", transfer, idem.On(transfers))
	fmt.Println("unknown outcome:", errors.Is(err, idem.ErrOutcomeUnknown))

	if err := transfers.Resolve(ctx, "tx-1", idem.Succeeded("booked")); err != nil {
		fmt.Println(err)
	}
	status, err := idem.Execute(ctx, "tx-1", transfer, idem.On(transfers))
	fmt.Println(status, err)
	// Output:
	// context deadline exceeded
	// unknown outcome: true
	// booked <nil>
}

// A process can lose its lease and continue to run, while another process runs the key again. The system that they
// write to can refuse the outdated run: it stores the highest fence that it has seen, and refuses lower ones.
func ExampleAttempt_Fence() {
	store, _ := idemmemory.New()
	exports, _ := idem.NewOperation("exports", store, idem.AtLeastOnce, idem.Strict())

	highest := int64(0)
	write := func(fence int64) error { // the other system
		if fence < highest {
			return errors.New("a newer run has written")
		}
		highest = fence
		return nil
	}

	err := idem.Do(context.Background(), "2026-11", func(ctx context.Context) error {
		run, _ := idem.FromContext(ctx)
		if err := write(run.Fence()); err != nil {
			return err
		}
		fmt.Println("an outdated run:", write(run.Fence()-1))
		return nil
	}, idem.On(exports))
	fmt.Println(err)
	// Output:
	// an outdated run: a newer run has written
	// <nil>
}
