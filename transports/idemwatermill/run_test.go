package idemwatermill_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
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
			once, err := idemwatermill.Middleware(stores.Operation(t, "orders", stores.Open(t, testenv.SQLite), g), idemwatermill.UUID)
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
	h := protect(t, stores.Operation(t, "orders", stores.Open(t, testenv.SQLite), idem.ExactlyOnce))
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
