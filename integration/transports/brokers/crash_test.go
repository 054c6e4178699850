package brokers_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemrabbitmq"
)

// crashingProcess is an environment variable that makes the test binary kill itself during a message.
const crashingProcess testenv.Child[task] = "IDEM_TEST_CRASHING_CONSUMER"

const payoutKey = "payout-7"

// payoutQueue carries payouts on one broker. run passes the body of each dead letter to save.
type payoutQueue struct {
	send func(ctx context.Context, do task, body string) error
	run  func(ctx context.Context, do task, op *idem.Operation, pay func(), save func(body string)) error
}

var payoutQueues = map[string]payoutQueue{
	"nats": {
		send: func(ctx context.Context, do task, body string) error {
			nc, js := connect(ctx, do.Address)
			defer nc.Close()
			return testenv.ErrorOf(js.PublishMsg(ctx, &nats.Msg{Subject: do.Topic, Header: nats.Header{keyHeader: {payoutKey}}, Data: []byte(body)}))
		},
		run: func(ctx context.Context, do task, op *idem.Operation, pay func(), save func(string)) error {
			nc, js := connect(ctx, do.Address)
			defer nc.Close()
			payouts, missing := js.Consumer(ctx, do.Topic, "billing")
			handle, err := idemqueue.Handler(op, "pay", idemnats.Header(keyHeader),
				func(context.Context, jetstream.Msg) error { pay(); return nil }, idem.WithInputFingerprint("Data"))
			if err := errors.Join(missing, err); err != nil {
				return err
			}
			return idemnats.Run(ctx, payouts, 1, handle, func(_ context.Context, m jetstream.Msg, _ error) error { save(string(m.Data())); return nil })
		},
	},
	"rabbitmq": {
		send: func(ctx context.Context, do task, body string) error {
			return onChannel(do.Address, func(ch *amqp.Channel) error {
				m := amqp.Publishing{Headers: amqp.Table{keyHeader: payoutKey}, Body: []byte(body)}
				return errors.Join(ch.PublishWithContext(ctx, "", do.Topic, true, false, m), ch.Close())
			})
		},
		run: func(ctx context.Context, do task, op *idem.Operation, pay func(), save func(string)) error {
			handle, err := idemqueue.Handler(op, "pay", idemrabbitmq.Header(keyHeader),
				func(context.Context, amqp.Delivery) error { pay(); return nil }, idem.WithInputFingerprint("Body"))
			if err != nil {
				return err
			}
			conn, err := amqp.Dial(do.Address)
			if err != nil {
				return err
			}
			defer func() { _ = conn.Close() }()
			return idemrabbitmq.Run(ctx, conn, do.Topic, 1, handle, idemrabbitmq.DeadLetters{
				Save:          func(_ context.Context, m amqp.Delivery, _ error) error { save(string(m.Body)); return nil },
				DeliveryLimit: idemrabbitmq.NoDeliveryLimit,
			})
		},
	},
}

func (do task) payouts(ctx context.Context, db *sqlx.DB, opts ...idem.OperationOption) (*idem.Operation, error) {
	store, err := idemsql.New(ctx, db, idemsql.WithTable(do.Table), idemsql.WithSweep(0))
	if err != nil {
		return nil, err
	}
	return idem.New("payouts", store, idem.AtMostOnce, append(opts, idem.WithLogger(slog.New(slog.DiscardHandler)))...)
}

func (do task) crashAfterPaying() error {
	op, err := do.payouts(context.Background(), sqlx.MustOpen("postgres", do.DSN), idem.WithLeaseTTL(lease))
	if err != nil {
		return err
	}
	return payoutQueues[do.Broker].run(context.Background(), do, op, testenv.Die, func(string) { testenv.Die() })
}

func TestKilledAtMostOnceConsumerLeavesADeadLetterThatRunsOnlyOnceItIsSettled(t *testing.T) {
	t.Parallel()
	for name, queue := range payoutQueues {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const body, paid = `{"seller":"ann","cents":500}`, "the handler ran"
			do := task{Broker: name, Topic: testenv.UniqueName(), Table: testenv.UniqueName(), DSN: testenv.Backend(t, testenv.Postgres)}
			op, err := do.payouts(t.Context(), prepare(t, do))
			testenv.Must(t, err)
			do.Address = brokers[name].start(t, do.Topic)
			testenv.Must(t, queue.send(t.Context(), do, body))
			<-crashingProcess.Start(t, do)

			ctx, stop := context.WithCancel(t.Context())
			events, ended := make(chan string, 100), make(chan error, 1)
			var payments atomic.Int32
			go func() {
				defer close(events)
				ended <- queue.run(ctx, do, op, func() { payments.Add(1); events <- paid }, func(body string) { events <- body })
			}()
			defer func() { stop(); testenv.Must(t, <-ended) }()

			for _, delivery := range []string{"the redelivery", "the requeued message"} {
				if got := <-events; got != body {
					t.Fatalf("%s: got %q, want a dead letter with its body", delivery, got)
				}
				if delivery == "the requeued message" {
					testenv.Must(t, op.Resolve(ctx, payoutKey, idem.NotRun(), idem.WithScope("pay")))
				}
				testenv.Must(t, queue.send(ctx, do, body))
			}
			for event := range events { // on a slow machine, the broker may deliver a dead letter twice
				if event == paid {
					break
				}
			}
			if payments.Load() != 1 {
				t.Errorf("got %d payments after the key was settled, want 1", payments.Load())
			}
		})
	}
}
