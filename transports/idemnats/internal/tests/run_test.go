package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/stores"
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
	op := stores.Operation(t, "orders", outage.Of(stores.Memory(t), 3), idem.AtLeastOnce)
	ctx, cancel := context.WithCancel(t.Context())
	handle, err := idemqueue.Handler(op, "charge", idemnats.Header("key"), func(context.Context, jetstream.Msg) error {
		cancel()
		return nil
	}, idem.WithInputFingerprint("Data"))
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
	testenv.Must(t, idemnats.Run(ctx, cons, 2, handle, idemqueue.KeptByBroker))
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
	}, idemqueue.KeptByBroker))
}

func TestConsumerThatCouldLoseMessagesIsRefused(t *testing.T) {
	t.Parallel()
	js, explicit, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	all, err := js.CreateConsumer(t.Context(), "orders", jetstream.ConsumerConfig{Durable: "all", AckPolicy: jetstream.AckAllPolicy})
	testenv.Must(t, err)
	for says, err := range map[string]error{
		"at least 1":        idemnats.Run(t.Context(), explicit, 0, nil, idemqueue.KeptByBroker),
		"AckExplicitPolicy": idemnats.Run(t.Context(), all, 1, nil, idemqueue.KeptByBroker),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}

// consumerOfOne returns a consumer with the configuration, for which one message waits.
func consumerOfOne(t *testing.T, config jetstream.ConsumerConfig) (jetstream.JetStream, jetstream.Consumer) {
	t.Helper()
	js, _, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	t.Cleanup(shut)
	config.Durable = "own"
	consumer, err := js.CreateConsumer(t.Context(), "orders", config)
	testenv.Must(t, err)
	_, err = js.Publish(t.Context(), "orders", nil, jetstream.WithMsgID("order-7"))
	testenv.Must(t, err)
	return js, consumer
}

func TestRunNoticesADeletionWhileAllWorkersAreBusy(t *testing.T) {
	t.Parallel()
	js, consumer := consumerOfOne(t, jetstream.ConsumerConfig{MaxRequestExpires: time.Second})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := idemnats.Run(ctx, consumer, 1, func(ctx context.Context, _ jetstream.Msg) idemqueue.Decision {
		return idemqueue.Decision{Action: idemqueue.Ack, Err: js.DeleteConsumer(ctx, "orders", "own")}
	}, idemqueue.KeptByBroker)
	if !errors.Is(err, jetstream.ErrConsumerDeleted) {
		t.Errorf("got %v, want %v", err, jetstream.ErrConsumerDeleted)
	}
}

func TestMessageReachesItsHandlerAgain(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		deliveries int
		first      func(jetstream.Msg) error
	}{
		"after its own Nak":       {2, jetstream.Msg.Nak},
		"after waiting for a key": {1, func(jetstream.Msg) error { return &idem.Error{Reason: idem.ErrInProgress, RetryAfter: time.Second} }},
	} {
		_, consumer := consumerOfOne(t, jetstream.ConsumerConfig{MaxDeliver: row.deliveries})
		op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		runs := 0
		handle, err := idemqueue.Handler(op, "charge", idemnats.MessageID, func(_ context.Context, m jetstream.Msg) error {
			runs++
			if runs == 1 {
				return row.first(m)
			}
			cancel()
			return m.Ack()
		}, idem.WithInputFingerprint("Data"))
		testenv.Must(t, err)
		if err := idemnats.Run(ctx, consumer, 1, handle, idemqueue.KeptByBroker); err != nil || runs != 2 {
			t.Errorf("%s: got %v and %d runs, want 2 runs", name, err, runs)
		}
	}
}

func TestConsumerWithNoTimeToAcknowledgeIsRefused(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]jetstream.ConsumerConfig{
		"BackOff of zero":        {BackOff: []time.Duration{time.Second, 0}, MaxDeliver: 5},
		"BackOff without a unit": {BackOff: []time.Duration{1, 5, 30}, MaxDeliver: 5},
		"AckWait without a unit": {AckWait: 2},
	} {
		_, consumer := consumerOfOne(t, config)
		ctx, stop := context.WithCancel(t.Context())
		stop()
		err := idemnats.Run(ctx, consumer, 1, nil, idemqueue.KeptByBroker)
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "AckWait or BackOff") {
			t.Errorf("%s: got %v, want an ErrConfig that names the settings", name, err)
		}
	}
}

func TestOnlyTheLastFailedDeliveryIsReportedAsADeadLetter(t *testing.T) {
	t.Parallel()
	const failures = 2
	for maxDeliver, deadLetters := range map[int]int{0: 0, failures: 1, failures + 1: 0} {
		_, consumer := consumerOfOne(t, jetstream.ConsumerConfig{MaxDeliver: maxDeliver})
		var log testenv.Log
		op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
		ctx, stop := context.WithCancel(t.Context())
		runs := 0
		handle, err := idemqueue.Handler(op, "charge", idemnats.MessageID, func(context.Context, jetstream.Msg) error {
			runs++
			if runs == failures {
				stop()
			}
			return errors.New("no such customer")
		}, idem.WithInputFingerprint("Data"))
		testenv.Must(t, err)
		testenv.Must(t, idemnats.Run(ctx, consumer, 1, handle, idemqueue.KeptByBroker))
		log.WantLines(t, deadLetters, "idem: dead letter", "order-7")
	}
}

func TestLastDeliveryThatAStopRefusesIsReportedAsADeadLetter(t *testing.T) {
	t.Parallel()
	_, consumer := consumerOfOne(t, jetstream.ConsumerConfig{MaxDeliver: 1})
	var log testenv.Log
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	handle, err := idemqueue.Handler(op, "charge", idemnats.MessageID, func(context.Context, jetstream.Msg) error { return nil },
		idem.WithInputFingerprint("Data"))
	testenv.Must(t, err)

	ctx, stop := context.WithCancel(t.Context())
	testenv.Must(t, idemnats.Run(ctx, consumer, 1, func(ctx context.Context, m jetstream.Msg) idemqueue.Decision {
		stop()
		return handle(ctx, m)
	}, idemqueue.KeptByBroker))
	log.WantLines(t, 1, "idem: dead letter", "order-7")
}
