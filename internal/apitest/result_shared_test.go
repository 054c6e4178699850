package apitest_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// sharedClient is used by every request, and guards its private map with a lock.
type sharedClient struct {
	Region string

	mu      sync.Mutex
	pending map[int]bool
}

func (c *sharedClient) serveUntilDone(ctx context.Context) {
	for ctx.Err() == nil {
		c.mu.Lock()
		c.pending[1] = true
		delete(c.pending, 1)
		c.mu.Unlock()
	}
}

// handleError can be a result, an input, or an error, and has a field that JSON skips.
type handleError[T any] struct {
	Code   string `json:"code"`
	Handle T      `json:"-"`
}

func (e *handleError[T]) Error() string { return e.Code }

// storeEverywhere stores a value with the handle as an input, a result, and a registered error. It returns the log of each.
func storeEverywhere[T any](t *testing.T, handle T) []*testenv.Log {
	t.Helper()
	value := &handleError[T]{Code: "limit", Handle: handle}
	var logs []*testenv.Log
	operation := func() *idem.Operation {
		log := new(testenv.Log)
		logs = append(logs, log)
		return newOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()), idem.Replayable[*handleError[T]]("handle"))
	}

	pay, err := idem.Wrap(operation(), "pay", idem.KeyOf((*handleError[T]).Error),
		func(context.Context, *handleError[T]) (bool, error) { return true, nil }, idem.Resumable())
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(pay(t.Context(), value)))

	_, err = idem.Execute(t.Context(), "pay-42", func(context.Context) (*handleError[T], error) { return value, nil }, idem.On(operation()))
	testenv.Must(t, err)

	if err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return value }, idem.On(operation())); !errors.Is(err, value) {
		t.Fatalf("got %v, want the function's error", err)
	}
	return logs
}

// Reading the client's map could end the process. Even without the race detector, it would show as a warning about lost data.
func TestPrivateDataOfASharedHandleIsNotRead(t *testing.T) {
	t.Parallel()
	client := &sharedClient{Region: "eu", pending: map[int]bool{0: true}}
	var serving sync.WaitGroup
	serving.Go(func() { client.serveUntilDone(t.Context()) })
	t.Cleanup(serving.Wait)

	for _, log := range slices.Concat(
		storeEverywhere(t, client),
		storeEverywhere(t, []*sharedClient{client}),
		storeEverywhere(t, map[string]*sharedClient{"eu": client}),
		storeEverywhere(t, struct{ Client *sharedClient }{client}),
	) {
		log.WantLines(t, 0)
	}
}

func TestLostPrivateDataOfAPlainHandleIsLogged(t *testing.T) {
	t.Parallel()
	type response struct {
		Status int
		body   string
	}
	for _, log := range storeEverywhere(t, response{Status: 402, body: "{}"}) {
		log.WantLines(t, 1, ".Handle.body")
	}
}
