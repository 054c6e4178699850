package kafka_test

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemkafka"
	"github.com/idem-go/idem/transports/idemqueue"
)

// The client has the options that the package comment shows.
func TestRecordOfAnAbortedTransactionIsNotHandled(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	producer, err := kgo.NewClient(
		kgo.SeedBrokers(g.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("shop"))
	testenv.Must(t, err)
	defer producer.Close()
	for _, value := range []string{"first", "aborted", "last"} {
		testenv.Must(t, producer.BeginTransaction())
		testenv.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
		testenv.Must(t, producer.EndTransaction(t.Context(), value != "aborted"))
	}

	testenv.Must(t, g.run(t, g.join(t), "last", false))
	g.wants(t, "first", "last")
}

// truncateAt makes the broker elect a leader whose copy of the first partition diverges at the
// offset.
func (g *group) truncateAt(offset int64) {
	g.cluster.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(request kmsg.Request) (kmsg.Response, error, bool) {
		partition := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
		partition.LeaderEpoch = 0
		partition.EndOffset = offset
		return &kmsg.OffsetForLeaderEpochResponse{
			Version: request.GetVersion(),
			Topics: []kmsg.OffsetForLeaderEpochResponseTopic{
				{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{partition}},
			},
		}, nil, true
	})
	g.cluster.ShufflePartitionLeaders()
}

func TestRunLogsLostRecordsAndContinues(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.send(t, "a", "b", "c")
	client := g.join(t)
	testenv.Must(t, g.run(t, client, "c", false))

	g.truncateAt(1)
	client.ForceMetadataRefresh()
	var log testenv.Log
	ctx, stop := context.WithCancel(idemqueue.ContextWithLogger(t.Context(), log.Logger()))
	defer stop()
	testenv.Must(t, idemkafka.Run(ctx, client, func(_ context.Context, r *kgo.Record) idemqueue.Decision {
		g.seen = append(g.seen, string(r.Value))
		if string(r.Value) == "c" {
			stop()
		}
		return idemqueue.Decision{Action: idemqueue.Ack}
	}, dropDead))

	g.wants(t, "a", "b", "c", "b", "c")
	if lines := log.Lines("level=ERROR", "topic orders partition 0 lost records"); len(lines) != 1 {
		t.Errorf("got the log lines %q, want one about the lost records", lines)
	}
}
