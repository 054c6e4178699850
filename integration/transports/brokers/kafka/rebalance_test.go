package kafka_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemkafka"
	"github.com/idem-go/idem/transports/idemqueue"
)

// joinEagerly returns a client that has its partitions, and gives them all up in a rebalance. The
// channel reports each later assignment.
func (g *group) joinEagerly(t *testing.T, opts ...kgo.Opt) (*kgo.Client, <-chan struct{}) {
	t.Helper()
	assigned := make(chan struct{}, 10)
	client := g.join(t, append(opts, kgo.Balancers(kgo.RangeBalancer()), kgo.HeartbeatInterval(100*time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- struct{}{} }))...)
	<-assigned
	return client, assigned
}

func TestRevokedRecordsAreNeitherHandledNorCommitted(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.send(t, "a", "b")
	var commits atomic.Int32
	g.cluster.ControlKey(int16(kmsg.OffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		commits.Add(1)
		return nil, nil, false //nolint:nilnil // the cluster answers
	})
	client, assigned := g.joinEagerly(t)

	ctx, cancel := context.WithCancel(t.Context())
	testenv.Must(t, idemkafka.Run(ctx, client, func(_ context.Context, r *kgo.Record) idemqueue.Decision {
		g.seen = append(g.seen, string(r.Value))
		if len(g.seen) == 1 {
			client.ForceRebalance()
			<-assigned
		}
		if string(r.Value) == "b" {
			cancel()
		}
		return idemqueue.Decision{Action: idemqueue.Ack}
	}, dropDead))

	g.wants(t, "a", "a", "b")
	if got := commits.Load(); got != 1 {
		t.Errorf("got %d commits, want only the one after the new assignment", got)
	}
}

func TestRunAllowsRebalancesThatPollingBlocks(t *testing.T) {
	t.Parallel()
	for _, action := range []idemqueue.Action{idemqueue.Ack, idemqueue.Retry} {
		g := newGroup(t)
		g.send(t, "a")
		client, assigned := g.joinEagerly(t, kgo.BlockRebalanceOnPoll())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		go func() {
			<-assigned
			cancel()
		}()
		testenv.Must(t, idemkafka.Run(ctx, client, func(context.Context, *kgo.Record) idemqueue.Decision {
			client.ForceRebalance()
			return idemqueue.Decision{Action: action}
		}, dropDead))
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Errorf("after %v: got %v, want a rebalance", action, ctx.Err())
		}
	}
}

func TestRunOutlastsItsSession(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	client, assigned := g.joinEagerly(t)
	g.cluster.ControlKey(int16(kmsg.Heartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return &kmsg.HeartbeatResponse{Version: req.GetVersion(), ErrorCode: kerr.UnknownMemberID.Code}, nil, true
	})
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		<-assigned
		g.send(t, "a")
	}()
	testenv.Must(t, g.run(t, client, "a", false))
	<-sent
	g.wants(t, "a")
}
