package idemasynq_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hibiken/asynq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemasynq"
)

// behind returns a middleware whose store refuses the given number of claims before it answers.
func behind(t *testing.T, claims int) asynq.MiddlewareFunc {
	t.Helper()
	op := stores.Operation(t, "orders", outage.Of(stores.Memory(t), claims), idem.AtLeastOnce)
	once, err := idemasynq.Middleware(op, idemasynq.Header("key"), idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	return once
}

// The store refuses more claims than the task has retries.
func TestOutageOfTheStoreUsesUpNoRetries(t *testing.T) {
	t.Parallel()
	redis, err := asynq.ParseRedisURI(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	queue := testenv.UniqueName()
	client, inspector := asynq.NewClient(redis), asynq.NewInspector(redis)
	t.Cleanup(func() {
		testenv.Must(t, inspector.DeleteQueue(queue, true))
		testenv.Must(t, errors.Join(client.Close(), inspector.Close()))
	})
	over := make(chan error, 10)
	server := asynq.NewServer(redis, asynq.Config{
		Queues: map[string]int{queue: 1}, LogLevel: asynq.FatalLevel,
		ErrorHandler: asynq.ErrorHandlerFunc(func(_ context.Context, _ *asynq.Task, err error) { over <- err }),
	})
	_, err = client.Enqueue(task("charge", "order-7"), asynq.Queue(queue), asynq.MaxRetry(1))
	testenv.Must(t, err)
	testenv.Must(t, server.Start(behind(t, 3)(asynq.HandlerFunc(func(context.Context, *asynq.Task) error { over <- nil; return nil }))))
	defer server.Shutdown()
	if err := <-over; err != nil {
		t.Errorf("the outage used up a retry: %v", err)
	}
}

func TestTaskIsDelayedIfTheOutageIsLongerThanItsTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute) // the default timeout of asynq
		defer cancel()
		delay := idemasynq.RetryDelay(func(int, error, *asynq.Task) time.Duration { return time.Hour })
		h := behind(t, 1000)(asynq.HandlerFunc(func(context.Context, *asynq.Task) error { t.Error("the handler ran"); return nil }))
		err := h.ProcessTask(ctx, task("charge", "k"))
		if d := delay(1, err, nil); !errors.Is(err, idem.ErrStore) || idemasynq.IsFailure(err) || ctx.Err() != nil || d > time.Minute {
			t.Errorf("got %v with a retry in %v, want a delay that does not count as a failure", err, d)
		}
	})
	if !idemasynq.IsFailure(errBroken) || idemasynq.IsFailure(nil) {
		t.Error("IsFailure is wrong for a failure of the handler or for a success")
	}
}

// silentStore answers no claim.
type silentStore struct{ driver.Driver }

func (silentStore) Claim(ctx context.Context, _ driver.ClaimParams) (driver.ClaimResult, error) {
	<-ctx.Done()
	return driver.ClaimResult{}, ctx.Err()
}

func TestOnlyTheWaitForTheStoreEndsBeforeTheDeadline(t *testing.T) {
	t.Parallel()
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := operation(t, idem.AtLeastOnce).Driver()
			if silent {
				store = silentStore{store}
			}
			op, err := idem.New("orders", store, idem.AtLeastOnce)
			testenv.Must(t, err)
			once, err := idemasynq.Middleware(op, idemasynq.Header("key"), idem.WithInputFingerprint("Payload"))
			testenv.Must(t, err)

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err = once(asynq.HandlerFunc(func(ctx context.Context, _ *asynq.Task) error {
				time.Sleep(59 * time.Second)
				return ctx.Err()
			})).ProcessTask(ctx, task("charge", "k"))
			if (err != nil) != silent || idemasynq.IsFailure(err) || ctx.Err() != nil {
				t.Errorf("silent store %t: got %v (context: %v), want no failure, before the deadline", silent, err, ctx.Err())
			}
		})
	}
}
