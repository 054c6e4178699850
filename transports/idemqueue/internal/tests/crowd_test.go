package tests_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

// batchingStore wants to know about waiting calls, as a SQL store does.
type batchingStore struct {
	*spy.Driver
	traits.Holder
}

func TestStoreLearnsOfABatchWhoseInputsHaveToWait(t *testing.T) {
	t.Parallel()
	var hints atomic.Int64
	store := batchingStore{spy.New(t), traits.NewHolder(traits.Traits{ExpectCrowd: func() { hints.Add(1) }})}
	op := stores.Operation(t, "orders", store, idem.AtLeastOnce)
	key := idem.KeyOf(strconv.Itoa)

	wrapped, err := idem.WrapBatch(op, "import", key, func(_ context.Context, n int) (int, error) { return n, nil })
	testenv.Must(t, err)
	handler, err := idemqueue.BatchHandler(op, "consume", key, func(context.Context, int) error { return nil })
	testenv.Must(t, err)

	for name, handle := range map[string]func([]int){
		"WrapBatch":    func(inputs []int) { wrapped(t.Context(), inputs) },
		"BatchHandler": func(inputs []int) { handler(t.Context(), inputs) },
	} {
		// A driver forgets a crowd after a while, so a slow batch has to keep telling it.
		for keys, want := range map[int]int64{32: 0, 33: 40} {
			inputs := make([]int, 40)
			for i := range inputs {
				inputs[i] = i % keys
			}
			hints.Store(0)
			handle(inputs)
			if got := hints.Load(); got != want {
				t.Errorf("%s with %d keys: got %d hints, want %d", name, keys, got, want)
			}
		}
	}
}
