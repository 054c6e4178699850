package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemkafka"
	"github.com/idem-go/idem/transports/idemqueue"
)

// billing consumes a topic with four partitions on a simulated clock. The record "malformed" is a dead
// letter that can't be stored until the archive is repaired, and a "flaky" one fails three times.
type billing struct {
	t        *testing.T
	dial     []kgo.Opt
	address  string
	producer *kgo.Client
	handle   func(context.Context, *kgo.Record) idemqueue.Decision

	isRepaired   atomic.Bool
	archiveHangs bool

	mu       sync.Mutex
	finished map[int32][]string // the records that were paid or archived, in order
}

func newBilling(t *testing.T) *billing {
	t.Helper()
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "orders"), kfake.ListenFn(network.Listen))
	testenv.Must(t, err)
	t.Cleanup(cluster.Close)

	b := &billing{t: t, dial: []kgo.Opt{kgo.Dialer(network.DialContext)}, address: cluster.ListenAddrs()[0], finished: map[int32][]string{}}
	b.producer, err = kgo.NewClient(append(b.dial, kgo.SeedBrokers(b.address), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testenv.Must(t, err)
	t.Cleanup(b.producer.Close)

	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	key := idem.KeyOf(func(r *kgo.Record) string { return fmt.Sprint(r.Partition, "/", r.Offset) })
	b.handle, err = idemqueue.Handler(op, "charge", key, b.charge, idem.WithInputFingerprint("Value"))
	testenv.Must(t, err)
	return b
}

func (b *billing) charge(ctx context.Context, r *kgo.Record) error {
	attempt, _ := idem.FromContext(ctx)
	switch {
	case string(r.Value) == "malformed":
		return idem.Permanent(errors.New("not JSON"))
	case string(r.Value) == "flaky" && attempt.Number() <= 3:
		return errors.New("status 503")
	}
	b.finish(r)
	return nil
}

func (b *billing) archive(ctx context.Context, r *kgo.Record, _ error) error {
	if b.archiveHangs {
		<-ctx.Done()
	}
	if !b.isRepaired.Load() {
		return errors.New("the archive is down")
	}
	b.finish(r)
	return nil
}

func (b *billing) finish(r *kgo.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.finished[r.Partition] = append(b.finished[r.Partition], string(r.Value))
}

func (b *billing) send(partition int32, values ...string) {
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(v)})
	}
	testenv.Must(b.t, b.producer.ProduceSync(b.t.Context(), records...).FirstErr())
}

func (b *billing) sendToOthers(value string) {
	for partition := range int32(3) {
		b.send(partition+1, value)
	}
}

// start returns a new member of the group, and a function that stops and closes it.
func (b *billing) start(opts ...kgo.Opt) (client *kgo.Client, stop func()) {
	client, err := join(b.address, slices.Concat(b.dial, opts)...)
	testenv.Must(b.t, err)
	ctx, cancel := context.WithCancel(idemqueue.ContextWithLogger(b.t.Context(), slog.New(slog.DiscardHandler)))
	result := make(chan error, 1)
	go func() { result <- idemkafka.Run(ctx, client, b.handle, b.archive) }()

	stop = sync.OnceFunc(func() {
		cancel()
		testenv.Must(b.t, <-result)
		client.Close()
	})
	b.t.Cleanup(stop)
	return client, stop
}

// wantAfter lets time pass, and then checks what finished in the first partition and in each other one.
func (b *billing) wantAfter(d time.Duration, first, others string) {
	b.t.Helper()
	time.Sleep(d)
	b.mu.Lock()
	defer b.mu.Unlock()
	for partition, want := range []string{first, others, others, others} {
		if got := strings.Join(b.finished[int32(partition)], " "); got != want {
			b.t.Errorf("partition %d: got %q, want %q", partition, got, want)
		}
	}
}

func TestUnstorableRecordBlocksOnlyItsPartitionThroughARebalanceAndARestart(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]kgo.Opt{
		"cooperative": nil, "eager": {kgo.Balancers(kgo.RangeBalancer())}, "blocking": {kgo.BlockRebalanceOnPoll()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBilling(t)
				b.send(0, "a", "malformed", "b")
				_, stopFirst := b.start(opts...)
				b.wantAfter(time.Minute, "a", "")
				b.send(0, "c")
				b.sendToOthers("1")
				b.wantAfter(time.Minute, "a", "1")

				_, stopSecond := b.start(opts...)
				b.sendToOthers("2")
				b.wantAfter(time.Minute, "a", "1 2")
				stopFirst()
				b.sendToOthers("3")
				b.wantAfter(time.Minute, "a", "1 2 3")

				stopSecond()
				b.send(0, "d")
				b.sendToOthers("4")
				b.start(opts...)
				b.wantAfter(time.Minute, "a", "1 2 3 4")

				b.send(0, "e")
				b.isRepaired.Store(true)
				b.wantAfter(time.Minute, "a malformed b c d e", "1 2 3 4")
			})
		})
	}
}

func TestRecordsDoNotOvertakeAStuckOneIfTheProgramResumesItsPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t)
		b.send(0, "malformed")
		client, stop := b.start()
		time.Sleep(time.Minute)
		client.ResumeFetchPartitions(map[string][]int32{"orders": {0}})
		b.send(0, "a")
		b.wantAfter(time.Minute, "", "")

		stop()
		b.isRepaired.Store(true)
		b.start()
		b.wantAfter(time.Minute, "malformed a", "")
	})
}

func TestHangingArchiveBlocksOnlyItsPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t)
		b.archiveHangs = true
		b.send(0, "malformed")
		b.start()
		time.Sleep(time.Minute)
		b.sendToOthers("1")
		b.wantAfter(time.Minute, "", "1")
	})
}

func TestPartitionIsPausedForManyBriefFailuresButNotForOne(t *testing.T) {
	t.Parallel()
	for records, wantPaused := range map[int]bool{1: false, 20: true} {
		synctest.Test(t, func(t *testing.T) {
			b := newBilling(t)
			values := slices.Repeat([]string{"flaky"}, records)
			b.send(0, values...)
			client, _ := b.start()

			wasPaused := false
			for range 600 {
				time.Sleep(50 * time.Millisecond)
				wasPaused = wasPaused || len(client.PauseFetchPartitions(nil)) > 0
			}
			b.wantAfter(0, strings.Join(values, " "), "")
			if left := client.PauseFetchPartitions(nil); wasPaused != wantPaused || len(left) > 0 {
				t.Errorf("%d records: paused is %v, want %v; still paused: %v", records, wasPaused, wantPaused, left)
			}
		})
	}
}

func TestProgramsEarlierPauseOutlastsAStuckRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBilling(t)
		var client atomic.Pointer[kgo.Client]
		handle := b.handle
		b.handle = func(ctx context.Context, r *kgo.Record) idemqueue.Decision {
			client.Load().PauseFetchPartitions(map[string][]int32{"orders": {0}})
			return handle(ctx, r)
		}
		started, _ := b.start()
		client.Store(started)

		b.send(0, "malformed")
		time.Sleep(time.Minute)
		b.send(0, "a")
		b.isRepaired.Store(true)
		b.wantAfter(time.Minute, "malformed", "")
	})
}
