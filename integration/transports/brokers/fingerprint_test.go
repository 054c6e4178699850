package brokers_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/aws/aws-lambda-go/events"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemasynq"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemriver"
	"github.com/idem-go/idem/transports/idemstreams"
	"github.com/idem-go/idem/transports/idemwatermill"
)

const notText = "\xff\xfe"

func sameKey[M any](M) (string, error) { return "order-7", nil }

func startHandler[M any](op *idem.Operation, opts ...idem.WrapOption) error {
	return testenv.ErrorOf(idemqueue.Handler(op, "book", sameKey[M], func(context.Context, M) error { return nil }, opts...))
}

func TestStartupErrorsNameTheOptionForTheBrokersContent(t *testing.T) {
	t.Parallel()
	type decoded struct {
		amqp.Delivery

		Cents int
	}
	for name, c := range map[string]struct {
		field string
		start func(*idem.Operation, ...idem.WrapOption) error
	}{
		"jetstream":     {"Data", startHandler[jetstream.Msg]},
		"nats":          {"Data", startHandler[*nats.Msg]},
		"kafka":         {"Value", startHandler[*kgo.Record]},
		"rabbitmq":      {"Body", startHandler[amqp.Delivery]},
		"embedded":      {"Body", startHandler[decoded]},
		"redis streams": {"FieldValues", startHandler[idemstreams.Entry]},
		"sqs":           {"body", startHandler[events.SQSMessage]},
		"sqs pointer":   {"body", startHandler[*events.SQSMessage]},
		"watermill": {"Payload", func(op *idem.Operation, opts ...idem.WrapOption) error {
			return testenv.ErrorOf(idemwatermill.Middleware(op, idemwatermill.UUID, opts...))
		}},
		"river": {"EncodedArgs", func(op *idem.Operation, opts ...idem.WrapOption) error {
			return testenv.ErrorOf(idemriver.Middleware(op, idemriver.Arg("key"), opts...))
		}},
		"asynq": {"Payload", func(op *idem.Operation, opts ...idem.WrapOption) error {
			return testenv.ErrorOf(idemasynq.Middleware(op, idemasynq.TaskID, opts...))
		}},
	} {
		op := newService(t, idem.AtLeastOnce).op
		option := fmt.Sprintf("idem.WithInputFingerprint(%q)", c.field)
		for _, err := range []error{c.start(op), c.start(op, idem.WithInputFingerprint())} {
			if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), option) {
				t.Errorf("%s: got %v, want ErrConfig that names %s", name, err, option)
			}
		}
		testenv.Must(t, c.start(op, idem.WithInputFingerprint(c.field)))
		testenv.Must(t, c.start(op, idem.WithoutFingerprint()))
	}
}

func TestProgramsOwnMessageIsComparedWholeUnlessThatCoversADelivery(t *testing.T) {
	t.Parallel()
	type covered struct {
		Raw   amqp.Delivery
		Cents int
	}
	type excluded struct {
		Raw   amqp.Delivery `json:"-"`
		Cents int           `json:"cents"`
	}
	op := newService(t, idem.AtLeastOnce).op
	testenv.WantMessage(t, startHandler[order](op), "idem.WithInputFingerprint with the fields")
	testenv.WantMessage(t, startHandler[covered](op, idem.WithInputFingerprint()), "differs between a message's deliveries")

	testenv.Must(t, startHandler[string](op))
	testenv.Must(t, startHandler[order](op, idem.WithInputFingerprint()))
	testenv.Must(t, startHandler[excluded](op, idem.WithInputFingerprint()))
	testenv.Must(t, startHandler[covered](op, idem.WithInputFingerprint("Cents")))
}

// checkContentAloneIsCompared delivers messages from newMessage, which puts metadata wherever it can.
// The first record comes from idem.Wrap, which hashes the field as earlier releases' handlers did.
func checkContentAloneIsCompared[M any](t *testing.T, field string, newMessage func(content, metadata string) M) {
	t.Helper()
	compared := idem.WithInputFingerprint(field)
	for _, content := range []string{"500", "", notText} {
		op := newService(t, idem.AtLeastOnce).op
		if content != notText {
			earlier, err := idem.Wrap(op, "book", sameKey[M], func(context.Context, M) (struct{}, error) { return struct{}{}, nil }, compared)
			testenv.Must(t, err)
			testenv.Must(t, testenv.ErrorOf(earlier(t.Context(), newMessage(content, "first"))))
		}
		handle, err := idemqueue.Handler(op, "book", sameKey[M], func(context.Context, M) error { return nil }, compared)
		testenv.Must(t, err)

		for _, metadata := range []string{"second", notText} {
			if d := handle(t.Context(), newMessage(content, metadata)); d.Action != idemqueue.Ack {
				t.Errorf("%s %q with the metadata %q: got %+v, want Ack", field, content, metadata, d)
			}
		}
		if d := handle(t.Context(), newMessage("\xfe\xff", "third")); d.Action != idemqueue.DeadLetter || !errors.Is(d.Err, idem.ErrMismatch) {
			t.Errorf("%s changed from %q: got %+v, want a dead letter", field, content, d)
		}
	}
}

func TestFingerprintAcceptsAnyContentAndIgnoresAnyMetadata(t *testing.T) {
	t.Parallel()
	checkContentAloneIsCompared(t, "Body", func(content, metadata string) amqp.Delivery {
		m := amqp.Delivery{Body: []byte(content), CorrelationId: metadata, DeliveryTag: uint64(len(metadata))}
		if metadata == notText {
			m.Headers = amqp.Table{"score": math.NaN()}
		}
		return m
	})
	checkContentAloneIsCompared(t, "Value", func(content, metadata string) *kgo.Record {
		return &kgo.Record{Value: []byte(content), Headers: []kgo.RecordHeader{{Key: metadata}}, Offset: int64(len(metadata))}
	})
	checkContentAloneIsCompared(t, "Data", func(content, metadata string) *nats.Msg {
		return &nats.Msg{Data: []byte(content), Header: nats.Header{"Trace": {metadata}}}
	})
	checkContentAloneIsCompared(t, "FieldValues", func(content, metadata string) idemstreams.Entry {
		return idemstreams.Entry{ID: strconv.Itoa(len(metadata)), FieldValues: map[string]string{"key": "order-7", "body": content}}
	})
	checkContentAloneIsCompared(t, "Payload", func(content, metadata string) *message.Message {
		m := message.NewMessage(metadata, []byte(content))
		m.Metadata.Set("trace", metadata)
		return m
	})
}

// durableStore passes for a store that others can read, and notes the size of the last claim's fingerprint.
type durableStore struct {
	*spy.Driver

	fingerprintSize int
}

func (s *durableStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.fingerprintSize = len(p.Fingerprint)
	return s.Driver.Claim(ctx, p)
}

func checkPasswordIsHashedSlowly[M any](t *testing.T, field string, newMessage func(content []byte) M) {
	t.Helper()
	const fastSize, slowSize = 36, 48
	for content, want := range map[string]int{`{"user":"ann"}`: fastSize, `{"user":"ann","password":"hunter2"}`: slowSize} {
		store := &durableStore{Driver: spy.New(t)}
		handle, err := idemqueue.Handler(stores.Operation(t, "signups", store, idem.AtLeastOnce), "create", sameKey[M],
			func(context.Context, M) error { return nil }, idem.WithInputFingerprint(field))
		testenv.Must(t, err)
		if d := handle(t.Context(), newMessage([]byte(content))); d.Action != idemqueue.Ack || store.fingerprintSize != want {
			t.Errorf("%s %s: got %+v and a fingerprint of %d bytes, want Ack and %d", field, content, d, store.fingerprintSize, want)
		}
	}
}

func TestPasswordInAMessagesContentIsHashedSlowly(t *testing.T) {
	t.Parallel()
	checkPasswordIsHashedSlowly(t, "Body", func(content []byte) amqp.Delivery { return amqp.Delivery{Body: content} })
	checkPasswordIsHashedSlowly(t, "Value", func(content []byte) *kgo.Record { return &kgo.Record{Value: content} })
	checkPasswordIsHashedSlowly(t, "Data", func(content []byte) *nats.Msg { return &nats.Msg{Data: content} })
	checkPasswordIsHashedSlowly(t, "Payload", func(content []byte) *message.Message { return message.NewMessage("1", content) })
	checkPasswordIsHashedSlowly(t, "body", func(content []byte) events.SQSMessage { return events.SQSMessage{Body: string(content)} })
	for _, signature := range []string{"text", notText} {
		checkPasswordIsHashedSlowly(t, "FieldValues", func(content []byte) idemstreams.Entry {
			return idemstreams.Entry{FieldValues: map[string]string{"body": string(content), "signature": signature}}
		})
	}
}

//nolint:paralleltest // it would wait for the other test's turns to hash, and be refused on a slow machine
func TestMessageWithAPasswordMatchesTheFastHashOfAnEarlierRelease(t *testing.T) {
	op, compared := stores.Operation(t, "signups", spy.New(t), idem.AtLeastOnce), idem.WithInputFingerprint("Body")
	signup := amqp.Delivery{Body: []byte(`{"password":"hunter2"}`)}
	earlier, err := idem.Wrap(op, "create", sameKey[amqp.Delivery], func(context.Context, amqp.Delivery) (struct{}, error) { return struct{}{}, nil }, compared)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(earlier(t.Context(), signup)))

	handle, err := idemqueue.Handler(op, "create", sameKey[amqp.Delivery], func(context.Context, amqp.Delivery) error { return errors.New("ran again") }, compared)
	testenv.Must(t, err)
	if same, other := handle(t.Context(), signup), handle(t.Context(), amqp.Delivery{Body: []byte(`{"password":"other"}`)}); same.Action != idemqueue.Ack ||
		!errors.Is(other.Err, idem.ErrMismatch) {
		t.Errorf("got %+v and %+v, want Ack and a mismatch", same, other)
	}
}

func TestFingerprintOfABinaryRedisEntryNeverChanges(t *testing.T) {
	t.Parallel()
	op := newService(t, idem.AtLeastOnce).op
	stored := idem.WithFingerprint(json.RawMessage(`{"FieldValues":[["Ym9keQ==","//4="],["a2V5","Nw=="]]}`))
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(context.Context) error { return nil }, idem.On(op), idem.WithScope("book"), stored))

	handle, err := idemqueue.Handler(op, "book", sameKey[idemstreams.Entry], func(context.Context, idemstreams.Entry) error {
		return errors.New("the handler ran again")
	}, idem.WithInputFingerprint("FieldValues"))
	testenv.Must(t, err)
	if d := handle(t.Context(), idemstreams.Entry{FieldValues: map[string]string{"key": "7", "body": notText}}); d.Action != idemqueue.Ack {
		t.Errorf("got %+v, want Ack", d)
	}
}

// During a rolling deployment, each consumer meets the other's finished and unfinished keys.
func TestConsumersWithAndWithoutAFingerprintShareTheirKeys(t *testing.T) {
	t.Parallel()
	without, with := idem.WithoutFingerprint(), idem.WithInputFingerprint("Body")
	for _, turns := range [][]idem.WrapOption{{without, with, without, with}, {with, without, with, without}, {without, without, with, with}} {
		op := newService(t, idem.AtLeastOnce).op
		var providerKeys []string
		charge := func(ctx context.Context, _ amqp.Delivery) error {
			attempt, _ := idem.FromContext(ctx)
			providerKeys = append(providerKeys, attempt.StepKey("charge"))
			if len(providerKeys) == 1 {
				return context.DeadlineExceeded
			}
			return nil
		}

		var got []idemqueue.Action
		for _, choice := range turns {
			handle, err := idemqueue.Handler(op, "charge", sameKey[amqp.Delivery], charge, choice)
			testenv.Must(t, err)
			got = append(got, handle(t.Context(), amqp.Delivery{Body: []byte("500")}).Action)
		}
		want := []idemqueue.Action{idemqueue.Retry, idemqueue.Ack, idemqueue.Ack, idemqueue.Ack}
		if !slices.Equal(got, want) || len(providerKeys) != 2 || providerKeys[0] != providerKeys[1] {
			t.Errorf("got %v with the provider keys %q, want %v with one key twice", got, providerKeys, want)
		}
	}
}

func TestConsumerWithAFingerprintHandlesARedelivery(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"nats", "rabbitmq", "kafka", "redis streams"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newService(t, idem.AtLeastOnce)
			s.work = func(ctx context.Context) error {
				if attempt, _ := idem.FromContext(ctx); attempt.Number() == 1 {
					return context.DeadlineExceeded
				}
				return nil
			}
			s.consumeUntil(t, queues[name](t, numbered(1)), 1, 0)
			s.wants(t, numbered(1))
			s.log.WantLines(t, 0, "dead letter")
		})
	}
}

func TestJetStreamHandlerRefusesAFieldThatNoMessageHas(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	err := startHandler[jetstream.Msg](op, idem.WithInputFingerprint("Body"))
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), `WithInputFingerprint("Data")`) {
		t.Errorf("got %v, want ErrConfig that names the content", err)
	}
}
