package tests_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemwatermill"
)

func TestOwnAcknowledgementsWorkAsWithoutTheMiddleware(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{0, idem.AtLeastOnce, idem.ExactlyOnce} { // 0: no middleware
		bus := gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, watermill.NopLogger{})
		router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
		testenv.Must(t, err)
		if g != 0 {
			once, err := idemwatermill.Middleware(stores.Operation(t, "orders", allstores.Open(t, testenv.SQLite), g), idemwatermill.UUID,
				idem.WithInputFingerprint("Payload"))
			testenv.Must(t, err)
			router.AddMiddleware(once)
		}
		var runs atomic.Int32
		router.AddConsumerHandler("charge", "orders", bus, func(m *message.Message) error {
			if runs.Add(1) == 1 {
				m.Nack()
				return nil
			}
			m.Ack()
			return errBroken
		})

		over := make(chan error, 1)
		go func() { over <- router.Run(t.Context()) }()
		<-router.Running()
		testenv.Must(t, errors.Join(bus.Publish("orders", orderMessage("k")), router.Close(), bus.Close(), <-over))
		if got := runs.Load(); got != 2 {
			t.Errorf("%v: got %d runs, want 2", g, got)
		}
	}
}

func TestAckWaitsForTheCommit(t *testing.T) {
	t.Parallel()
	h := protect(t, stores.Operation(t, "orders", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce))
	consumed := orderMessage("k")
	h.end = func(m *message.Message) ([]*message.Message, error) {
		m.Ack()
		if !consumed.Nack() {
			t.Error("got an acknowledged message inside the transaction, want one that can still be returned")
		}
		return nil, nil
	}
	h.wants(t, consumed, nil, 1)
}

func TestProducedMessageKeepsItsContext(t *testing.T) {
	t.Parallel()
	type traceKey struct{}
	h := protect(t, stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce))
	h.end = func(*message.Message) ([]*message.Message, error) {
		receipt := message.NewMessage("receipt", nil)
		receipt.SetContext(context.WithValue(t.Context(), traceKey{}, "trace"))
		return []*message.Message{receipt}, nil
	}
	if got := h.wants(t, orderMessage("k"), nil, 1)[0].Context().Value(traceKey{}); got != "trace" {
		t.Errorf("got %v, want trace", got)
	}
}

func TestMessagesKeepTheValuesOfTheHandlerAndLoseTheRun(t *testing.T) {
	t.Parallel()
	type traceKey struct{}
	type spanKey struct{}
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		once, err := idemwatermill.Middleware(stores.Operation(t, "orders", allstores.Open(t, testenv.SQLite), g), idemwatermill.UUID,
			idem.WithInputFingerprint("Payload"))
		testenv.Must(t, err)
		receipt := message.NewMessage("receipt", nil)
		handle := once(func(m *message.Message) ([]*message.Message, error) {
			m.SetContext(context.WithValue(m.Context(), spanKey{}, "span"))
			receipt.SetContext(m.Context())
			return []*message.Message{receipt}, nil
		})
		deliver := func() (consumed, published *message.Message) {
			consumed = message.NewMessage("order-7", nil)
			consumed.SetContext(context.WithValue(named(t, "charge"), traceKey{}, "trace"))
			out, err := handle(consumed)
			testenv.Must(t, err)
			return consumed, out[0]
		}

		consumed, published := deliver()
		if published != receipt {
			t.Errorf("%v: got a copy, want the message that the handler has returned", g)
		}
		for _, ctx := range []context.Context{consumed.Context(), receipt.Context()} {
			_, inRun := idem.FromContext(ctx)
			_, inTransaction := idemsql.Tx(ctx)
			if ctx.Value(traceKey{}) != "trace" || ctx.Value(spanKey{}) != "span" || ctx.Err() != nil || inRun || inTransaction {
				t.Errorf("%v: got %v, %v, %v, run %t, transaction %t; want both values in a live context without the run",
					g, ctx.Value(traceKey{}), ctx.Value(spanKey{}), ctx.Err(), inRun, inTransaction)
			}
		}
		_, replayed := deliver()
		if got := replayed.Context().Value(traceKey{}); got != "trace" || replayed == receipt {
			t.Errorf("%v: a replayed message has %v, want the trace of the consumed one", g, got)
		}
	}
}
