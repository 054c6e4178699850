package brokers_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The workers hold ten seconds of the store's work, and the backlog takes it 30 seconds.
const (
	callsPerSecond = 20
	backlogWorkers = 10 * callsPerSecond
	backlogSize    = 30 * callsPerSecond
)

// backlogQueues limit their deliveries where they can, so a message that's refused too often is
// lost.
var backlogQueues = map[string]func(*testing.T, []order) queue{
	"kafka":    partitionedKafkaQueue,
	"nats":     queuesWithLimitedDeliveries["nats with MaxDeliver"],
	"rabbitmq": queuesWithLimitedDeliveries["rabbitmq quorum queue"],
	"asynq":    asynqQueue,
	"river":    riverQueue,
}

// partitionedKafkaQueue has a partition for each worker, because a partition's records are handled
// in order.
func partitionedKafkaQueue(t *testing.T, orders []order) queue {
	t.Helper()
	topic := testenv.UniqueName()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(backlogWorkers, topic))
	testenv.Must(t, err)
	t.Cleanup(cluster.Close)

	address := cluster.ListenAddrs()[0]
	var records []*kgo.Record
	for i, o := range orders {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % backlogWorkers), Key: []byte(o.Key), Value: []byte(o.Body)})
	}
	produce := func(c *kgo.Client) error { return c.ProduceSync(t.Context(), records...).FirstErr() }
	testenv.Must(t, onKafka(address, produce, kgo.RecordPartitioner(kgo.ManualPartitioner())))
	return runKafka(address, topic)
}

func newSmallStore(t *testing.T) driver.Driver {
	t.Helper()
	return overload.NewPool(t, 2, time.Second/callsPerSecond) // a call takes two round trips
}

// newSheddingService uses AtMostOnce, under which an interrupted handler loses its message.
func newSheddingService(t *testing.T, store driver.Driver, messageTimeout time.Duration) *service {
	t.Helper()
	s := &service{booked: map[string]int{}, concurrency: backlogWorkers, messageTimeout: messageTimeout}
	s.op = stores.Operation(t, "orders", store, idem.AtMostOnce, idem.WithLoadShedding(time.Second), idem.WithLogger(s.log.Logger()))
	return s
}

// eachMessageTimeout runs test with and without a deadline, because only a message with a time
// limit keeps its place.
func eachMessageTimeout(t *testing.T, name string, test func(t *testing.T, messageTimeout time.Duration)) {
	t.Helper()
	for _, timeout := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint(name, "/timeout=", timeout), func(t *testing.T) {
			t.Parallel()
			test(t, timeout)
		})
	}
}

func (s *service) wantsNoLostMessage(t *testing.T) {
	t.Helper()
	s.log.WantLines(t, 0, "dead letter")
	s.log.WantLines(t, 0, "outcome unknown")
}

func TestBacklogUnderLoadSheddingIsHandledOnce(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the store takes 30 seconds to serve the backlog")
	for name, fill := range backlogQueues {
		eachMessageTimeout(t, name, func(t *testing.T, messageTimeout time.Duration) {
			t.Helper()
			orders := numbered(backlogSize)
			q := fill(t, orders)
			s := newSheddingService(t, newSmallStore(t), messageTimeout)

			began := time.Now()
			s.consumeUntil(t, q, len(orders), 0)
			t.Logf("the backlog took %.1fs", time.Since(began).Seconds())
			s.wants(t, orders)
			s.wantsNoLostMessage(t)
		})
	}
}

func TestConsumerUnderLoadSheddingStopsDuringABacklog(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the store takes 30 seconds to serve the backlog")
	for name, fill := range backlogQueues {
		eachMessageTimeout(t, name, func(t *testing.T, messageTimeout time.Duration) {
			t.Helper()
			orders := numbered(backlogSize)
			q := fill(t, orders)
			s := newSheddingService(t, newSmallStore(t), messageTimeout)

			// Stop once the backlog has lasted too long to count as a burst.
			const stopAfter = 12 * callsPerSecond
			ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute) // ends the test if the messages are lost
			defer stop()
			var begun atomic.Int64
			stopped := make(chan time.Time, 1)
			context.AfterFunc(ctx, func() { stopped <- time.Now() })
			s.work = func(handling context.Context) error {
				if begun.Add(1) == stopAfter {
					stop()
				}
				return handling.Err()
			}
			testenv.Must(t, q(ctx, s))
			t.Logf("the stop took %.1fs", time.Since(<-stopped).Seconds())

			// The stop is measured in the store's work, which doesn't depend on the machine's
			// speed.
			if got, most := begun.Load()-stopAfter, int64(15*callsPerSecond); got > most {
				t.Errorf("%d handlers began after the stop, want at most %d, which is 15 seconds of work", got, most)
			}
			s.consumeUntil(t, q, len(orders), 0)
			s.wants(t, orders)
			s.wantsNoLostMessage(t)
		})
	}
}

func TestKafkaRebalanceUnderLoadSheddingLosesAndRepeatsNoRecord(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the store takes 30 seconds to serve the backlog")
	eachMessageTimeout(t, "kafka", func(t *testing.T, messageTimeout time.Duration) {
		t.Helper()
		orders := numbered(backlogSize)
		q := partitionedKafkaQueue(t, orders)
		store := newSmallStore(t)
		first := newSheddingService(t, store, messageTimeout)
		second := newSheddingService(t, store, messageTimeout)

		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute) // ends the test if the records are lost
		defer stop()
		var consumers sync.WaitGroup
		var begun atomic.Int64
		var secondErr error
		first.work = func(context.Context) error {
			switch begun.Add(1) {
			case 3 * callsPerSecond:
				consumers.Go(func() { secondErr = q(ctx, second) })
			case backlogSize:
				stop()
			}
			return nil
		}
		second.work = first.work

		began := time.Now()
		firstErr := q(ctx, first)
		consumers.Wait()
		testenv.Must(t, firstErr)
		testenv.Must(t, secondErr)
		t.Logf("the backlog took %.1fs, and the second consumer handled %d records", time.Since(began).Seconds(), len(second.bookings()))
		if len(second.bookings()) == 0 {
			t.Error("the second consumer handled no record, want a rebalance during the backlog")
		}

		for body, n := range second.bookings() {
			first.booked[body] += n
		}
		first.wants(t, orders)
		first.wantsNoLostMessage(t)
		second.wantsNoLostMessage(t)
	})
}
