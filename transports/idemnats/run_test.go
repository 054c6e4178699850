package idemnats_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/outage"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

// The store fails several times, but the server delivers the message only once.
func TestOutageOfTheStoreUsesUpNoDeliveries(t *testing.T) {
	t.Parallel()
	js, _, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	cons, err := js.CreateConsumer(t.Context(), "orders", jetstream.ConsumerConfig{
		Durable: "limited", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute, MaxDeliver: 1,
	})
	testenv.Must(t, err)
	memory, err := idemmemory.New()
	testenv.Must(t, err)
	op, err := idem.NewOperation("orders", outage.Of(memory, 3), idem.AtLeastOnce)
	testenv.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	handle, err := idemqueue.Handler(op, "charge", idemnats.Header("key"), func(context.Context, jetstream.Msg) error {
		cancel()
		return nil
	})
	testenv.Must(t, err)
	_, err = js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders", Header: nats.Header{"key": {"order-7"}}})
	testenv.Must(t, err)
	lost, err := js.Conn().SubscribeSync("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.>")
	testenv.Must(t, err)
	go func() {
		if _, err := lost.NextMsgWithContext(ctx); err == nil {
			t.Error("the server has dropped the message")
			cancel()
		}
	}()
	testenv.Must(t, idemnats.Run(ctx, cons, 2, handle))
}

// The handler takes longer than the server waits for an acknowledgement. So Run must tell the
// server that the message is in progress.
func TestServerIsToldThatAMessageIsInProgress(t *testing.T) {
	t.Parallel()
	js, _, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	cons, err := js.CreateConsumer(t.Context(), "orders", jetstream.ConsumerConfig{
		Durable: "hasty", AckPolicy: jetstream.AckExplicitPolicy, AckWait: 300 * time.Millisecond,
	})
	testenv.Must(t, err)
	told, err := js.Conn().SubscribeSync("$JS.ACK.orders.hasty.>")
	testenv.Must(t, err)
	_, err = js.Publish(t.Context(), "orders", nil)
	testenv.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	testenv.Must(t, idemnats.Run(ctx, cons, 1, func(context.Context, jetstream.Msg) idemqueue.Decision {
		defer cancel()
		for range 3 {
			m, err := told.NextMsg(time.Minute)
			testenv.Must(t, err)
			if string(m.Data) != "+WPI" {
				t.Errorf("while the handler ran, the server was told %q", m.Data)
			}
		}
		return idemqueue.Decision{Action: idemqueue.Ack}
	}))
}

func TestConsumerThatCouldLoseMessagesIsRefused(t *testing.T) {
	t.Parallel()
	js, explicit, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	all, err := js.CreateConsumer(t.Context(), "orders", jetstream.ConsumerConfig{Durable: "all", AckPolicy: jetstream.AckAllPolicy})
	testenv.Must(t, err)
	for says, err := range map[string]error{
		"at least 1":        idemnats.Run(t.Context(), explicit, 0, nil),
		"AckExplicitPolicy": idemnats.Run(t.Context(), all, 1, nil),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}
