package tests_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-lambda-go/events"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemqueue"
)

// A backlog is a queue whose messages take the store 30 seconds to serve.
type backlog struct {
	instances, batchSize int
	timeout, work        time.Duration
}

const backlogSize = 600

// consume delivers each message until it's deleted. It checks that each one was handled once, and
// returns how many deliveries failed.
func (b backlog) consume(t *testing.T) (failedDeliveries int) {
	t.Helper()
	f := &function{t: t, store: overload.NewPool(t, 2, 50*time.Millisecond)}
	var names []string
	for i := range backlogSize {
		names = append(names, strconv.Itoa(i))
	}

	var mu sync.Mutex
	batches := slices.Collect(slices.Chunk(messagesOf(standardQueue, names...), b.batchSize))
	var instances sync.WaitGroup
	for i := range b.instances {
		handler := b.newInstance(f)
		instances.Go(func() {
			for next := i; next < len(batches); next += b.instances {
				failed := b.deliverUntilDeleted(t, handler, batches[next])
				mu.Lock()
				failedDeliveries += failed
				mu.Unlock()
			}
		})
	}
	instances.Wait()

	slices.Sort(names)
	slices.Sort(f.effects)
	f.wantEffects(names...)
	f.log.WantLines(t, 0, "dead letter")
	return failedDeliveries
}

type sqsHandler = func(context.Context, events.SQSEvent) (events.SQSEventResponse, error)

// newInstance uses AtMostOnce, under which an interrupted handler loses its message.
func (b backlog) newInstance(f *function) sqsHandler {
	op := stores.Operation(f.t, "orders", f.store, idem.AtMostOnce, idem.WithLoadShedding(time.Second), idem.WithLogger(f.log.Logger()))
	handle, err := idemqueue.Handler(op, "pay", ownKey, func(ctx context.Context, name string) error { return f.work(ctx, name, b.work) })
	testenv.Must(f.t, err)
	handler, err := idemlambda.SQS(op, handle, idemlambda.WithBatchItemFailures())
	testenv.Must(f.t, err)
	return handler
}

func (b backlog) deliverUntilDeleted(t *testing.T, handler sqsHandler, messages []events.SQSMessage) (failedDeliveries int) {
	t.Helper()
	const maxReceiveCount = 10
	for range maxReceiveCount {
		response, err := invoke(t, handler, events.SQSEvent{Records: messages}, b.timeout)
		if err != nil {
			t.Errorf("the invocation failed: %v", err)
		}
		messages = slices.DeleteFunc(messages, func(m events.SQSMessage) bool {
			return !slices.Contains(response.BatchItemFailures, events.SQSBatchItemFailure{ItemIdentifier: m.MessageId})
		})
		if len(messages) == 0 {
			return failedDeliveries
		}
		failedDeliveries += len(messages)
	}
	t.Errorf("%d messages became dead letters, want none", len(messages))
	return failedDeliveries
}

func TestBacklogUnderLoadSheddingUsesOneDeliveryOfEachMessage(t *testing.T) {
	t.Parallel()
	for _, batchSize := range []int{10, 100} { // the default is too small to fill an idle gate
		synctest.Test(t, func(t *testing.T) {
			b := backlog{instances: 5, batchSize: batchSize, timeout: time.Minute, work: 100 * time.Millisecond}
			if got := b.consume(t); got != 0 {
				t.Errorf("batches of %d: got %d failed deliveries, want none", batchSize, got)
			}
		})
	}
}

// Lambda doesn't stop a function that's running, but an invocation can run out of time.
func TestInvocationThatRunsOutOfTimeAtTheGateReturnsItsWaitingMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := backlog{instances: 5, batchSize: 120, timeout: 30 * time.Second, work: 100 * time.Millisecond}
		if got := b.consume(t); got == 0 {
			t.Error("got no failed delivery, want a backlog that outlasts an invocation")
		}
	})
}
