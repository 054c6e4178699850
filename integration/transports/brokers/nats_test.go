package brokers_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

var natsBroker = broker{
	pause: 500 * time.Millisecond,
	start: func(t *testing.T, topic string) string {
		t.Helper()
		s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoSigs: true})
		testenv.Must(t, err)
		s.Start()
		t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
		if !s.ReadyForConnections(30 * time.Second) {
			t.Fatal("the server did not start")
		}
		nc, js := connect(t.Context(), s.ClientURL())
		defer nc.Close()
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: topic, Subjects: []string{topic}})
		testenv.Must(t, err)
		_, err = js.CreateConsumer(t.Context(), topic, jetstream.ConsumerConfig{
			Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, AckWait: lease, MaxAckPending: 200,
		})
		testenv.Must(t, err)
		return s.ClientURL()
	},
	publish: func(ctx context.Context, do task, keys []string) error {
		nc, js := connect(ctx, do.Address)
		defer nc.Close()
		for _, key := range keys {
			m := &nats.Msg{Subject: do.Topic, Header: nats.Header{keyHeader: {key}}}
			if _, err := js.PublishMsg(ctx, m); err != nil {
				return err
			}
		}
		return nil
	},
	consume: func(ctx context.Context, do task, c *consumer) error {
		_, js := connect(ctx, do.Address)
		handle, err := handler(c, idemnats.Header(keyHeader), "Data")
		if err != nil {
			return err
		}
		cons, err := js.Consumer(ctx, do.Topic, "billing")
		if err != nil {
			return err
		}
		return idemnats.Run(ctx, cons, 8, func(ctx context.Context, m jetstream.Msg) idemqueue.Decision {
			d := handle(ctx, m)
			if forgotten() {
				d.Action = idemqueue.Retry
			}
			return d
		}, idemqueue.KeptByBroker)
	},
	left: func(ctx context.Context, do task, _ bool) (int, error) {
		nc, js := connect(ctx, do.Address)
		defer nc.Close()
		cons, err := js.Consumer(ctx, do.Topic, "billing")
		if err != nil {
			return 0, err
		}
		info, err := cons.Info(ctx)
		if err != nil {
			return 0, err
		}
		return int(info.NumPending) + info.NumAckPending, nil
	},
}

// connect returns a connection to the server. It panics if there is no server, because the test
// cannot continue then.
func connect(_ context.Context, address string) (*nats.Conn, jetstream.JetStream) {
	const timeout = 5 * time.Minute // a busy machine can exceed the client's defaults of 2 and 5 seconds
	nc, err := nats.Connect(address, nats.Timeout(timeout))
	if err != nil {
		panic(err)
	}
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(timeout))
	if err != nil {
		panic(err)
	}
	return nc, js
}
