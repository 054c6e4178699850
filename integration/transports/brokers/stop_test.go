package brokers_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestStopWithABacklogLosesAndRepeatsNoMessage(t *testing.T) {
	t.Parallel()
	all := maps.Clone(queues)
	maps.Copy(all, queuesWithLimitedDeliveries)
	for name, fill := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			orders := numbered(60)
			q := fill(t, orders)
			// Under AtMostOnce, an interrupted handler or an abandoned claim loses its message too.
			s := &service{booked: map[string]int{}}
			s.op = stores.Operation(t, "orders", distantStore(t), idem.AtMostOnce, idem.WithLogger(s.log.Logger()))

			ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute) // ends the test if the messages are lost
			defer stop()
			var begun atomic.Int32
			var restarted atomic.Bool
			s.work = func(handling context.Context) error {
				if begun.Add(1) <= 10 || restarted.Load() {
					return nil
				}
				stop()
				wait.Sleep(handling, 50*time.Millisecond) // a slow machine can hide a fault here, but never invents one
				return handling.Err()
			}
			testenv.Must(t, q(ctx, s))
			if got := s.log.Lines(); len(got) > 0 || len(s.bookings()) <= 10 {
				t.Fatalf("got %d bookings and the log %q, want the running handlers to have finished", len(s.bookings()), got)
			}

			restarted.Store(true)
			s.consumeUntil(t, q, len(orders), 0)
			s.wants(t, orders)
			s.log.WantLines(t, 0)
		})
	}
}

// distantStore returns a store whose requests and replies each take a millisecond, so a stop can
// interrupt either.
func distantStore(t *testing.T) driver.Driver {
	t.Helper()
	delay := func(ctx context.Context, send func() error) error {
		if !wait.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
		err := send()
		if !wait.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
		return err
	}
	store := spy.New(t)
	store.ClaimHooks = slices.Repeat([]spy.Hook{delay}, 10_000) // each claim uses up a hook
	store.Set(&store.CompleteHook, delay)
	store.Set(&store.ReleaseHook, delay)
	return store
}

// quorumQueueArgs spells out RabbitMQ 4's default limit, because earlier versions have none.
var quorumQueueArgs = amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(20)}

const natsMaxDeliver = 5

// queuesWithLimitedDeliveries lose a message that a stopping consumer refuses too often, or
// acknowledges by mistake.
var queuesWithLimitedDeliveries = map[string]func(*testing.T, []order) queue{
	"nats with MaxDeliver": func(t *testing.T, orders []order) queue {
		t.Helper()
		return runNATS(natsConsumer(t, orders, natsMaxDeliver))
	},
	"nats with Handle": natsQueueWithHandle,
	"rabbitmq quorum queue": func(t *testing.T, orders []order) queue {
		t.Helper()
		return rabbitQueueWith(t, orders, quorumQueueArgs, nil)
	},
	"rabbitmq quorum queue with Handle": func(t *testing.T, orders []order) queue {
		t.Helper()
		return rabbitQueueWith(t, orders, quorumQueueArgs, subscribeUntilStop)
	},
	"rabbitmq quorum queue that stays subscribed": func(t *testing.T, orders []order) queue {
		t.Helper()
		return rabbitQueueWith(t, orders, quorumQueueArgs, subscribeUntilQuiet)
	},
	"watermill with acknowledgments": func(_ *testing.T, orders []order) queue { return durableWatermillQueue(orders) },
	"watermill with InstantAck":      func(_ *testing.T, orders []order) queue { return durableWatermillQueue(orders, middleware.InstantAck) },
}

func natsQueueWithHandle(t *testing.T, orders []order) queue {
	t.Helper()
	consumer := natsConsumer(t, orders, natsMaxDeliver)
	return func(ctx context.Context, s *service) error {
		handle, err := handlerOf(s, idemnats.Header(keyHeader), "Data", func(m jetstream.Msg) string { return string(m.Data()) })
		if err != nil {
			return err
		}
		subscription, err := consumer.Consume(func(m jetstream.Msg) { _ = idemnats.Handle(ctx, m, handle, idemqueue.KeptByBroker) })
		if err != nil {
			return err
		}
		closed := subscription.Closed()
		<-ctx.Done()
		subscription.Drain()
		<-closed
		return nil
	}
}

// subscribeUntilQuiet never unsubscribes. After the stop, it passes deliveries on for as long as
// they keep coming.
func subscribeUntilQuiet(ctx context.Context, ch *amqp.Channel, topic string) (<-chan amqp.Delivery, error) {
	deliveries, err := ch.Consume(topic, "", false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	forwarded := make(chan amqp.Delivery)
	go func() {
		defer close(forwarded)
		for {
			select {
			case m, open := <-deliveries:
				if !open {
					return
				}
				forwarded <- m
			case <-time.After(500 * time.Millisecond): // a slow machine can hide a fault here, but never invents one
				if ctx.Err() != nil {
					return
				}
			}
		}
	}()
	return forwarded, nil
}

// durableWatermillQueue delivers only the orders that no earlier consumer acknowledged.
func durableWatermillQueue(orders []order, outer ...message.HandlerMiddleware) queue {
	var lastDeliveries sync.Map // by key
	remember := func(next message.HandlerFunc) message.HandlerFunc {
		return func(m *message.Message) ([]*message.Message, error) {
			lastDeliveries.Store(m.Metadata.Get(keyHeader), m)
			return next(m)
		}
	}
	isAcknowledged := func(o order) bool {
		last, _ := lastDeliveries.Load(o.Key)
		m, delivered := last.(*message.Message)
		if !delivered {
			return false
		}
		select {
		case <-m.Acked():
			return true
		case <-m.Nacked():
			return false
		}
	}

	outer = append(outer, remember)
	return func(ctx context.Context, s *service) error {
		remaining := slices.DeleteFunc(slices.Clone(orders), isAcknowledged)
		return runWatermill(remaining, outer...)(ctx, s)
	}
}
