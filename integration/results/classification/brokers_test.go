package classification_test

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRabbitMQErrors(t *testing.T) {
	t.Parallel()
	url := testenv.Backend(t, testenv.RabbitMQ)
	uri, err := amqp.ParseURI(url)
	testenv.Must(t, err)
	p := newProxy(t, net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port)))
	connection, err := amqp.DialConfig(url, amqp.Config{Dial: func(network, _ string) (net.Conn, error) { return net.Dial(network, p.addr()) }})
	testenv.Must(t, err)
	closed := connection.NotifyClose(make(chan *amqp.Error, 1))
	channel, err := connection.Channel()
	testenv.Must(t, err)

	rows := table{}
	_, err = channel.QueueDeclarePassive(testenv.UniqueName(), true, false, false, false, nil)
	rows["no such queue"] = provoked{err, domain}
	p.reset()
	rows["cut connection"] = provoked{<-closed, transient}
	_, err = connection.Channel()
	rows["closed connection"] = provoked{err, transient}
	rows.check(t)
}

func TestNATSErrors(t *testing.T) {
	t.Parallel()
	server, err := natsserver.NewServer(&natsserver.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: t.TempDir(), NoSigs: true})
	testenv.Must(t, err)
	server.Start()
	defer server.Shutdown()
	if !server.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
	client, err := nats.Connect(server.ClientURL(), nats.Timeout(time.Minute))
	testenv.Must(t, err)
	defer client.Close()
	streams, err := jetstream.New(client, jetstream.WithDefaultTimeout(time.Minute))
	testenv.Must(t, err)
	_, err = streams.CreateStream(t.Context(), jetstream.StreamConfig{Name: "orders", MaxMsgs: 1, Discard: jetstream.DiscardNew})
	testenv.Must(t, err)
	_, err = streams.Publish(t.Context(), "orders", nil)
	testenv.Must(t, err)
	_, err = client.SubscribeSync("silent")
	testenv.Must(t, err)

	rows := table{}
	_, err = client.Request("nobody", nil, time.Minute)
	rows["no responders"] = provoked{err, transient}
	_, err = client.Request("silent", nil, time.Millisecond)
	rows["timeout"] = provoked{err, transient}
	_, err = streams.Publish(t.Context(), "nobody", nil)
	rows["no stream responds"] = provoked{err, transient}
	_, err = streams.Publish(t.Context(), "orders", nil)
	rows["full stream"] = provoked{err, transient}
	rows["message too large"] = provoked{client.Publish("orders", make([]byte, client.MaxPayload()+1)), domain}
	client.Close()
	rows["closed connection"] = provoked{client.Publish("orders", nil), transient}
	rows.check(t)
}

// failingKafka returns the addresses of a cluster that answers each record with the error.
func failingKafka(t *testing.T, failure *kerr.Error) []string {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	testenv.Must(t, err)
	t.Cleanup(cluster.Close)
	cluster.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		topic := req.(*kmsg.ProduceRequest).Topics[0]
		partition := kmsg.NewProduceResponseTopicPartition()
		partition.ErrorCode = failure.Code
		res := req.ResponseKind().(*kmsg.ProduceResponse)
		res.Topics = []kmsg.ProduceResponseTopic{{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{partition}}}
		return res, nil, true
	})
	return cluster.ListenAddrs()
}

func TestKafkaErrors(t *testing.T) {
	t.Parallel()
	rows := table{}
	for failure, want := range map[*kerr.Error]idem.FailureKind{kerr.NotEnoughReplicas: transient, kerr.InvalidRecord: domain} {
		brokers := failingKafka(t, failure)

		// By default, franz-go retries forever, so a retriable error would never reach the caller.
		franz, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
		testenv.Must(t, err)
		rows["franz-go: "+failure.Message] = provoked{franz.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(), want}
		franz.Close()

		config := sarama.NewConfig()
		config.Producer.Return.Successes = true
		producer, err := sarama.NewSyncProducer(brokers, config)
		testenv.Must(t, err)
		rows["sarama: "+failure.Message] = provoked{producer.SendMessages([]*sarama.ProducerMessage{{Topic: "orders"}}), want}
		testenv.Must(t, producer.Close())

		transport := new(kafka.Transport)
		writer := kafka.Writer{Addr: kafka.TCP(brokers...), Transport: transport, RequiredAcks: kafka.RequireAll, WriteBackoffMax: time.Millisecond, BatchSize: 1}
		rows["kafka-go: "+failure.Message] = provoked{writer.WriteMessages(t.Context(), kafka.Message{Topic: "orders"}), want}
		testenv.Must(t, writer.Close())
		transport.CloseIdleConnections()
	}
	rows.check(t)
}
