package idemmemory_test

import (
	"context"
	"fmt"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

func Example() {
	store, err := idemmemory.New()
	if err != nil {
		panic(err)
	}
	payments, err := idem.New("payments", store, idem.AtLeastOnce)
	if err != nil {
		panic(err)
	}

	for range 2 { // the client retries
		fmt.Println(idem.Execute(context.Background(), "order-7", func(context.Context) (string, error) {
			fmt.Println("charging")
			return "receipt 1", nil
		}, idem.On(payments)))
	}
	// Output:
	// charging
	// receipt 1 <nil>
	// receipt 1 <nil>
}
