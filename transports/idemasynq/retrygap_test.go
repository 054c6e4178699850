package idemasynq_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hibiken/asynq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemasynq"
)

func TestFinishedStepOutlastsTheDefaultRetries(t *testing.T) {
	t.Parallel()
	attempts := contextsOfAFailingTask(t)
	synctest.Test(t, func(t *testing.T) {
		once, err := idemasynq.Middleware(operation(t, idem.AtLeastOnce), idemasynq.Header("key"), idem.WithInputFingerprint("Payload"))
		testenv.Must(t, err)
		runs, charges := 0, 0
		handler := once(asynq.HandlerFunc(func(ctx context.Context, _ *asynq.Task) error {
			runs++
			_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) {
				charges++
				return charges, nil
			})
			testenv.Must(t, err)
			return errBroken
		}))

		order := task("fulfill", "order-7")
		for retried, ctx := range attempts {
			err := handler.ProcessTask(ctx, order)
			time.Sleep(asynq.DefaultRetryDelayFunc(retried, err, order))
		}
		if charges != 1 || runs != len(attempts) {
			t.Errorf("got %d charges in %d runs, want 1 in %d", charges, runs, len(attempts))
		}
	})
}

// contextsOfAFailingTask returns the context of each attempt at a task. Only a real server can put
// a retry count in one.
func contextsOfAFailingTask(t *testing.T) []context.Context {
	t.Helper()
	redis, err := asynq.ParseRedisURI(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	queue := testenv.UniqueName()
	client := asynq.NewClient(redis)
	inspector := asynq.NewInspector(redis)
	t.Cleanup(func() {
		testenv.Must(t, errors.Join(inspector.DeleteQueue(queue, true), client.Close(), inspector.Close()))
	})
	info, err := client.Enqueue(task("fulfill", "order-7"), asynq.Queue(queue))
	testenv.Must(t, err)

	attempts := make(chan context.Context, info.MaxRetry+1)
	server := asynq.NewServer(redis, asynq.Config{
		Queues: map[string]int{queue: 1}, LogLevel: asynq.FatalLevel, Concurrency: 1,
		TaskCheckInterval: 10 * time.Millisecond, DelayedTaskCheckInterval: 10 * time.Millisecond,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 0 },
	})
	testenv.Must(t, server.Start(asynq.HandlerFunc(func(ctx context.Context, _ *asynq.Task) error {
		attempts <- context.WithoutCancel(ctx)
		return errBroken
	})))
	defer server.Shutdown()

	all := make([]context.Context, 0, cap(attempts))
	for range cap(attempts) {
		all = append(all, <-attempts)
	}
	return all
}
