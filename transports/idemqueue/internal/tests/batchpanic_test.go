package tests_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func chargeWithABug(context.Context, int64) error { panic("bug") }

func TestPanicInABatchIsLocatedWithoutItsMessage(t *testing.T) {
	t.Parallel()
	const card = 0x4242424242
	log, recovered := handleBatchOfOne(t, chargeWithABug, card)

	if recovered != "bug" {
		t.Errorf("got the panic %v, want the handler's", recovered)
	}
	log.WantLines(t, 1, "function panicked", "handler=charge", "chargeWithABug", "batchpanic_test.go")
	log.WantLines(t, 0, strconv.FormatInt(card, 16))
}

func TestGoexitInABatchIsNotLoggedAsAPanic(t *testing.T) {
	t.Parallel()
	log, _ := handleBatchOfOne(t, func(context.Context, int64) error {
		runtime.Goexit()
		return nil
	}, 1)
	log.WantLines(t, 0, "function panicked")
}

// handleBatchOfOne runs a handler that never returns, and reports what idem logged and what its
// caller recovered.
func handleBatchOfOne(t *testing.T, fn func(context.Context, int64) error, message int64) (log *testenv.Log, recovered any) {
	t.Helper()
	log = new(testenv.Log)
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	handle, err := idemqueue.BatchHandler(op, "charge", func(int64) (string, error) { return "k", nil }, fn)
	testenv.Must(t, err)

	ended := make(chan any)
	go func() {
		defer func() { ended <- recover() }()
		decisions := handle(t.Context(), []int64{message})
		t.Errorf("got the decisions %v, want the caller's goroutine to end", decisions)
	}()
	return log, <-ended
}
