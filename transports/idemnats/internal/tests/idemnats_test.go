package tests_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

// open starts a server in this process, with the stream orders and a consumer.
func open(ctx context.Context, dir string) (js jetstream.JetStream, cons jetstream.Consumer, shut func(), err error) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: dir, NoSigs: true})
	if err != nil {
		return nil, nil, nil, err
	}
	s.Start()
	if !s.ReadyForConnections(time.Minute) {
		return nil, nil, s.Shutdown, errors.New("the server does not start")
	}
	nc, err := nats.Connect(s.ClientURL(), nats.Timeout(time.Minute))
	if err != nil {
		return nil, nil, s.Shutdown, err
	}
	shut = func() { nc.Close(); s.Shutdown(); s.WaitForShutdown() }
	if js, err = jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute)); err != nil {
		return nil, nil, shut, err
	}
	if _, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "orders", Subjects: []string{"orders"}}); err != nil {
		return nil, nil, shut, err
	}
	cons, err = js.CreateConsumer(ctx, "orders", jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute})
	return js, cons, shut, err
}

func TestSettleTellsTheServerTheDecision(t *testing.T) {
	t.Parallel()
	js, cons, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	for _, row := range []struct {
		d     idemqueue.Decision
		again bool
		least time.Duration
	}{
		{idemqueue.Decision{Action: idemqueue.Ack}, false, 0},
		{idemqueue.Decision{Action: idemqueue.DeadLetter, Err: errors.New("secret")}, false, 0},
		{idemqueue.Decision{Action: idemqueue.Retry}, true, idemqueue.Pause(1)},
		{idemqueue.Decision{Action: idemqueue.Retry, Delay: 300 * time.Millisecond}, true, 300 * time.Millisecond},
	} {
		_, err := js.Publish(t.Context(), "orders", nil)
		testenv.Must(t, err)
		m, err := cons.Next()
		testenv.Must(t, err)
		began := time.Now()
		testenv.Must(t, idemnats.Settle(t.Context(), m, row.d, idemqueue.KeptByBroker))
		wait := 200 * time.Millisecond
		if row.again {
			wait = time.Minute
		}
		m, err = cons.Next(jetstream.FetchMaxWait(wait))
		if (err == nil) != row.again || row.again && time.Since(began) < row.least {
			t.Errorf("%v: was the message delivered again? %v, after %v", row.d, err == nil, time.Since(began))
		}
		if err == nil {
			testenv.Must(t, m.DoubleAck(t.Context()))
		}
	}
}

func TestKeysOfMessages(t *testing.T) {
	t.Parallel()
	js, cons, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	_, err = js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders", Header: nats.Header{"Idempotency-Key": {"k"}, nats.MsgIdHdr: {"id"}}})
	testenv.Must(t, err)
	_, err = js.Publish(t.Context(), "orders", nil)
	testenv.Must(t, err)
	key := idemqueue.FirstKey(idemnats.Header("Idempotency-Key"), idemnats.MessageID)
	for _, want := range []string{"k", ""} {
		m, err := cons.Next()
		testenv.Must(t, err)
		if got, _ := key(m); got != want {
			t.Errorf("got the key %q, want %q", got, want)
		}
	}
}

func TestMessageWithAUsedKeyAndOtherDataIsADeadLetter(t *testing.T) {
	t.Parallel()
	js, cons, shut, err := open(t.Context(), t.TempDir())
	testenv.Must(t, err)
	defer shut()
	store, err := idemmemory.New()
	testenv.Must(t, err)
	orders, err := idem.New("orders", store, idem.AtLeastOnce)
	testenv.Must(t, err)
	handle, err := idemqueue.Handler(orders, "charge", idemnats.Header("key"),
		func(context.Context, jetstream.Msg) error { return nil }, idem.WithInputFingerprint("Data"))
	testenv.Must(t, err)

	for _, row := range []struct {
		data string
		want idemqueue.Action
	}{{"500", idemqueue.Ack}, {"500", idemqueue.Ack}, {"900", idemqueue.DeadLetter}, {"", idemqueue.DeadLetter}} {
		_, err = js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders", Header: nats.Header{"key": {"k"}}, Data: []byte(row.data)})
		testenv.Must(t, err)
		m, err := cons.Next()
		testenv.Must(t, err)
		if got := handle(t.Context(), m); got.Action != row.want {
			t.Errorf("%q: got %v, want %v", row.data, got, row.want)
		}
	}
}

func Example() {
	ctx := context.Background()
	dir, _ := os.MkdirTemp("", "idemnats")
	defer func() { _ = os.RemoveAll(dir) }()
	js, consumer, shut, err := open(ctx, dir)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer shut()

	store, _ := idemmemory.New()
	orders, _ := idem.New("orders", store, idem.AtLeastOnce)
	handle, err := idemqueue.Handler(orders, "charge", idemnats.Header("Idempotency-Key"), func(_ context.Context, m jetstream.Msg) error {
		fmt.Println("charging", string(m.Data()))
		return nil
	}, idem.WithInputFingerprint("Data"))
	if err != nil {
		fmt.Println(err)
		return
	}
	for range 2 { // the producer sends the message twice
		_, _ = js.PublishMsg(ctx, &nats.Msg{Subject: "orders", Header: nats.Header{"Idempotency-Key": {"order-7"}}, Data: []byte("order 7")})
	}
	ctx, cancel := context.WithCancel(ctx)
	seen := 0
	fmt.Println(idemnats.Run(ctx, consumer, 1, func(ctx context.Context, m jetstream.Msg) idemqueue.Decision {
		d := handle(ctx, m)
		fmt.Println(d.Action)
		if seen++; seen == 2 {
			cancel()
		}
		return d
	}, idemqueue.KeptByBroker))
	// Output:
	// charging order 7
	// Ack
	// Ack
	// <nil>
}
