package idemmemory_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A workload is one kind of function, which leaves its own mix of records behind.
type workload struct {
	isJob bool
	run   func(context.Context) error
}

var errDeclined = idem.Permanent(errors.New("declined"))

func succeed(context.Context) error { return nil }

func decline(context.Context) error { return errDeclined }

func failOnce(ctx context.Context) error {
	if attempt, _ := idem.FromContext(ctx); attempt.Number() == 1 {
		return errors.New("the provider is down")
	}
	return nil
}

// inSteps returns a function that runs each of bodies in its own step.
func inSteps(bodies ...func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for i, body := range bodies {
			_, err := idem.Step(ctx, "step "+strconv.Itoa(i), func(ctx context.Context) (int, error) { return i, body(ctx) })
			if err != nil {
				return err
			}
		}
		return nil
	}
}

var workloads = map[string]workload{
	"plain call":          {run: succeed},
	"declined call":       {run: decline},
	"retried call":        {run: failOnce},
	"steps":               {run: inSteps(succeed, succeed, succeed)},
	"nested steps":        {run: inSteps(inSteps(succeed, succeed))},
	"declined step":       {run: inSteps(succeed, decline)},
	"retried step":        {run: inSteps(succeed, failOnce)},
	"job":                 {isJob: true, run: succeed},
	"job with steps":      {isJob: true, run: inSteps(succeed, succeed)},
	"retried job":         {isJob: true, run: inSteps(succeed, failOnce)},
	"dead letter":         {isJob: true, run: inSteps(succeed, decline)},
	"retried dead letter": {isJob: true, run: inSteps(failOnce, decline)},
}

// start returns a function that sends a key until it has an outcome, and reports whether the
// workload ran. It must be called in a synctest bubble.
func (w workload) start(t *testing.T, op *idem.Operation) (send func(key int) (ran bool)) {
	t.Helper()
	var ran atomic.Bool
	run := func(ctx context.Context) error {
		ran.Store(true)
		return w.run(ctx)
	}

	call := func(ctx context.Context, key string) error { return idem.Do(ctx, key, run, idem.On(op)) }
	if w.isJob {
		var err error
		call, err = idem.Later(op, "job", idem.KeyOf(func(key string) string { return key }),
			func(ctx context.Context, _ string) error { return run(ctx) })
		testenv.Must(t, err)
		go func() {
			if err := op.Resume(t.Context()); err != nil {
				t.Errorf("Resume returned %v, want nil", err)
			}
		}()
	}

	return func(key int) bool {
		ran.Store(false)
		err := call(t.Context(), strconv.Itoa(key))
		if err != nil {
			err = call(t.Context(), strconv.Itoa(key))
		}
		if err != nil {
			testenv.WantMessage(t, err, "declined")
		}
		time.Sleep(time.Minute) // long enough for Resume to retry a job
		return ran.Load()
	}
}

const (
	smallStoreSize = 20
	keysToOverfill = 3 * smallStoreSize
)

func TestFullStoreWithOneRetentionRecognizesRecentDuplicates(t *testing.T) {
	t.Parallel()
	for name, w := range workloads {
		// With the shorter retention, outcomes expire before they can be evicted, but their steps
		// don't.
		for _, retention := range []time.Duration{7 * time.Minute, idem.DefaultRetention} {
			t.Run(name+"/"+retention.String(), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					store := stores.Memory(t, idemmemory.WithMaxRecords(smallStoreSize))
					send := w.start(t, stores.Operation(t, "orders", store, idem.AtLeastOnce, idem.WithRetention(retention)))
					for key := range keysToOverfill {
						if !send(key) {
							t.Fatalf("the new key %d did not run", key)
						}
						if recent := max(key-2, 0); send(recent) {
							t.Fatalf("after key %d, key %d ran again", key, recent)
						}
					}
				})
			})
		}
	}
}

func TestFullStoreWarnsBeforeADuplicateRunsAgain(t *testing.T) {
	t.Parallel()
	neighbors := map[string]idem.OperationOption{
		"longer retention": idem.WithRetention(30 * 24 * time.Hour),
		"tombstones":       idem.WithTombstone(30 * 24 * time.Hour),
	}
	for name, w := range workloads {
		for neighbor, option := range neighbors {
			t.Run(name+"/"+neighbor, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					var log testenv.Log
					store := stores.Memory(t, idemmemory.WithMaxRecords(smallStoreSize))
					sendOrder := w.start(t, stores.Operation(t, "orders", store, idem.AtLeastOnce, idem.WithLogger(log.Logger())))
					sendBill := workloads["plain call"].start(t, stores.Operation(t, "bills", store, idem.AtLeastOnce, option))
					for key := range keysToOverfill {
						sendOrder(key)
						sendBill(key)
						warned := len(log.Lines("deleting outcomes early")) > 0
						if sendOrder(key) && !warned {
							t.Fatalf("key %d ran again without a warning", key)
						}
					}
					log.WantLines(t, 1, "deleting outcomes early")
				})
			})
		}
	}
}

func TestFullStoreKeepsARecordThatForbidsARerunUntilItExpires(t *testing.T) {
	t.Parallel()
	for _, option := range []idem.Option{idem.WithRerunWindow(time.Hour), idem.WithFailurePolicy(idem.PolicyHold)} {
		synctest.Test(t, func(t *testing.T) {
			store := stores.Memory(t, idemmemory.WithMaxRecords(smallStoreSize))
			pay := workloads["plain call"].start(t, stores.Operation(t, "payments", store, idem.AtLeastOnce, option))
			mail := workloads["plain call"].start(t, stores.Operation(t, "emails", store, idem.AtLeastOnce))
			pay(0)
			for key := range keysToOverfill {
				mail(key)
			}
			if pay(0) {
				t.Error("the payment ran again")
			}

			for key := range keysToOverfill {
				time.Sleep(idem.DefaultRetention)
				pay(key) // it fails the test if the store is full
			}
		})
	}
}
