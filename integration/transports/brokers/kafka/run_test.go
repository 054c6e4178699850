package kafka_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemkafka"
	"github.com/idem-go/idem/transports/idemqueue"
)

// group holds a cluster with a two-partition topic, and the values of the records handled so far.
type group struct {
	cluster *kfake.Cluster
	seen    []string
}

func newGroup(t *testing.T) *group {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	testenv.Must(t, err)
	t.Cleanup(c.Close)
	return &group{cluster: c}
}

// send sends records to the first partition.
func (g *group) send(t *testing.T, values ...string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(g.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testenv.Must(t, err)
	defer c.Close()
	for _, v := range values {
		testenv.Must(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(v)}).FirstErr())
	}
}

func (g *group) join(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := join(g.cluster.ListenAddrs()[0], opts...)
	testenv.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// run handles records up to the one whose value equals last. If leave is true, that record is not
// acknowledged.
func (g *group) run(t *testing.T, client *kgo.Client, last string, leave bool) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	return idemkafka.Run(ctx, client, func(_ context.Context, r *kgo.Record) idemqueue.Decision {
		g.seen = append(g.seen, string(r.Value))
		if string(r.Value) != last {
			return idemqueue.Decision{Action: idemqueue.Ack}
		}
		cancel()
		if leave {
			return idemqueue.Decision{Action: idemqueue.Retry}
		}
		return idemqueue.Decision{Action: idemqueue.Ack}
	}, dropDead)
}

func (g *group) wants(t *testing.T, seen ...string) {
	t.Helper()
	if !slices.Equal(g.seen, seen) {
		t.Errorf("handled %q, want %q", g.seen, seen)
	}
}

func TestRecordsThatAreNotDoneAreFetchedAgain(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.send(t, "a", "b", "c")
	client := g.join(t)
	testenv.Must(t, g.run(t, client, "b", true))
	g.send(t, "d")
	testenv.Must(t, g.run(t, client, "d", false))
	g.wants(t, "a", "b", "b", "c", "d")
}

func TestFetchErrorDoesNotStopOtherPartitions(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.send(t, "a")
	first := g.join(t)
	testenv.Must(t, g.run(t, first, "a", false))
	first.Close()
	g.send(t, "b", "c")
	client := g.join(t, kgo.ConsumeResetOffset(kgo.NewOffset().AtCommitted())) // fails for the second partition, which has no committed offset
	for client.BufferedFetchRecords() < 2 {
		time.Sleep(time.Millisecond)
	}
	if err := g.run(t, client, "", false); err == nil {
		t.Error("Run did not return the error of the second partition")
	}
	g.wants(t, "a", "b", "c")
}

func TestRebalanceLosesNoRecord(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.send(t, "a", "b", "c")
	assigned := make(chan struct{}, 10)
	client := g.join(t, kgo.Balancers(kgo.RangeBalancer()), // revokes all partitions in a rebalance
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- struct{}{} }))
	<-assigned
	ctx, cancel := context.WithCancel(t.Context())
	testenv.Must(t, idemkafka.Run(ctx, client, func(_ context.Context, r *kgo.Record) idemqueue.Decision {
		if string(r.Value) != "b" {
			return idemqueue.Decision{Action: idemqueue.Ack}
		}
		client.ForceRebalance()
		<-assigned
		cancel()
		return idemqueue.Decision{Action: idemqueue.Retry}
	}, dropDead))
	testenv.Must(t, g.run(t, client, "c", false))
	if !slices.Contains(g.seen, "b") {
		t.Errorf("after the rebalance, the consumers handled %q, want b among them", g.seen)
	}
}

// Kafka refuses a commit during a rebalance. The next owner of the partition then continues after
// the last commit.
func TestRefusedCommitDoesNotEndTheConsumer(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	refused := make(chan struct{})
	g.cluster.ControlKey(int16(kmsg.OffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
		commit := req.(*kmsg.OffsetCommitRequest)
		res := commit.ResponseKind().(*kmsg.OffsetCommitResponse)
		for _, topic := range commit.Topics {
			t := kmsg.NewOffsetCommitResponseTopic()
			t.Topic, t.TopicID = topic.Topic, topic.TopicID
			for _, partition := range topic.Partitions {
				p := kmsg.NewOffsetCommitResponseTopicPartition()
				p.Partition, p.ErrorCode = partition.Partition, kerr.RebalanceInProgress.Code
				t.Partitions = append(t.Partitions, p)
			}
			res.Topics = append(res.Topics, t)
		}
		close(refused)
		return res, nil, true
	})
	g.send(t, "a")
	client := g.join(t)
	go func() {
		<-refused
		g.send(t, "b")
	}()
	testenv.Must(t, g.run(t, client, "b", false))
	g.wants(t, "a", "b")
}

func TestClientWithAutomaticCommitsIsRefused(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	testenv.Must(t, err)
	defer client.Close()
	if err := idemkafka.Run(t.Context(), client, nil, nil); !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "DisableAutoCommit") {
		t.Errorf("got %v, want idem.ErrConfig", err)
	}
}

func TestClientThatReadsAbortedTransactionsIsRefused(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.ConsumerGroup("shop"), kgo.DisableAutoCommit())
	testenv.Must(t, err)
	client.Close() // so that Run returns even if it accepts the client
	handle := func(context.Context, *kgo.Record) idemqueue.Decision { return idemqueue.Decision{} }
	if err := idemkafka.Run(t.Context(), client, handle, dropDead); !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "ReadCommitted") {
		t.Errorf("got %v, want ErrConfig that names ReadCommitted", err)
	}
}

func TestRunWithoutAFunctionForDeadLettersIsRefused(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.ConsumerGroup("shop"), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testenv.Must(t, err)
	client.Close() // so that Run returns even if it accepts the arguments
	handle := func(context.Context, *kgo.Record) idemqueue.Decision { return idemqueue.Decision{} }
	if err := idemkafka.Run(t.Context(), client, handle, nil); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got the error %v, want ErrConfig", err)
	}
}

func dropDead(context.Context, *kgo.Record, error) error { return nil }
