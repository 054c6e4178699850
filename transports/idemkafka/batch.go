package idemkafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/internal/deadletter"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// patience is how long the other partitions wait for a batch's failed records. Resuming a partition
// can take as long as a fetch, so a brief wait isn't worth pausing it.
const patience = time.Second

type partitionID struct {
	topic  string
	number int32
}

// batch is the work on the records that one poll returned for a partition.
type batch struct {
	partition partitionID
	records   []*kgo.Record

	done chan struct{}
	err  error // set before done is closed

	patienceLeft time.Duration
	stuck        chan struct{} // closed once no patience is left
	markStuck    func()
	isPaused     atomic.Bool // polling continues without this batch
}

func newBatch(p kgo.FetchTopicPartition) *batch {
	stuck := make(chan struct{})
	return &batch{
		partition: partitionID{p.Topic, p.Partition}, records: p.Records, done: make(chan struct{}),
		patienceLeft: patience, stuck: stuck, markStuck: sync.OnceFunc(func() { close(stuck) }),
	}
}

func (b *batch) last() *kgo.Record { return b.records[len(b.records)-1] }

// spendPatience counts the time until stop is called. The records share one allowance, because
// hundreds that each fail briefly would otherwise hold up the other partitions for minutes.
func (b *batch) spendPatience() (stop func()) {
	began := time.Now()
	timer := time.AfterFunc(b.patienceLeft, b.markStuck)
	return func() {
		timer.Stop()
		b.patienceLeft -= time.Since(began)
	}
}

// handleBatch handles b's records in order, and commits those that are done. It makes the client
// fetch the remaining records again.
func (h consumer) handleBatch(ctx context.Context, b *batch) error {
	records, last := b.records, b.last()

	done := 0
	for done < len(records) && h.handleUntilDone(ctx, b, records[done]) {
		done++
	}
	var err error
	if done > 0 {
		err = h.commit(context.WithoutCancel(ctx), records[done-1], last)
	}
	if done < len(records) && h.ownsPartition(last) {
		next := records[done]
		h.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{
			next.Topic: {next.Partition: {Epoch: next.LeaderEpoch, Offset: next.Offset}},
		})
	}
	if isRebalanceError(err) {
		return nil
	}
	return err
}

// ownsPartition reports whether the client still owns the partition of last, the most recent record
// that it polled there. The client forgets its position when a partition is revoked, and if it
// regains the partition, it restarts from the committed offset.
func (h consumer) ownsPartition(last *kgo.Record) bool {
	if polled, ok := h.client.UncommittedOffsets()[last.Topic][last.Partition]; ok {
		return polled.Offset > last.Offset
	}
	// A client whose offset was rewound by SetOffsets has nothing uncommitted when it reaches its
	// committed offset again.
	return h.client.CommittedOffsets()[last.Topic][last.Partition].Offset == last.Offset+1
}

var errRebalanced = errors.New("idemkafka: offsets were not committed because the consumer group rebalanced")

// commit commits the offset for done, unless the partition was lost. Kafka accepts commits from any
// member of the group, so a late commit would rewind the new owner's offset.
func (h consumer) commit(ctx context.Context, done, last *kgo.Record) error {
	for {
		_, generation := h.client.GroupMetadata()
		if !h.ownsPartition(last) {
			return nil
		}
		err := h.client.CommitRecords(kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error {
			if req.Generation != generation {
				return errRebalanced
			}
			return nil
		}), done)
		if !errors.Is(err, errRebalanced) {
			return err
		}
	}
}

// isRebalanceError reports whether a commit failed because the partitions are moving to other
// consumers. Those consumers resume from the last committed offset.
func isRebalanceError(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) ||
		errors.Is(err, kerr.StaleMemberEpoch) || errors.Is(err, kerr.FencedMemberEpoch)
}

// handleUntilDone retries a record until it's finished. It returns false if ctx is done or the
// partition is lost first.
func (h consumer) handleUntilDone(ctx context.Context, b *batch, r *kgo.Record) bool {
	name := func() string {
		return fmt.Sprintf("offset %d in partition %d of topic %q", r.Offset, r.Partition, r.Topic)
	}
	var watch delivery.KeyWatch
	handlerCtx := delivery.WithMessage(h.handlerCtx, delivery.Message{Name: name, Watch: &watch})
	holdsMessage := func() bool { return h.ownsPartition(b.last()) }

	stopSpending := func() {}
	defer func() { stopSpending() }() //nolint:gocritic // the loop replaces the function

	var d idemqueue.Decision
	for try := 1; ctx.Err() == nil && holdsMessage(); try++ {
		if d.Action != idemqueue.DeadLetter { // don't rerun the handler just because deadLetter failed
			d = h.handle(handlerCtx, r)
		}
		if d.Action == idemqueue.Ack {
			return true
		}
		// This comes before deadLetter, which may hang instead of failing.
		if try == 1 {
			stopSpending = b.spendPatience()
		}

		if d.Action == idemqueue.DeadLetter {
			err := h.deadLetter(delivery.ForHandler(handlerCtx), r, deadletter.Storable(d.Err))
			if err == nil {
				return true
			}
			delivery.Logger(ctx).ErrorContext(ctx, "idemkafka: failed to store a dead letter, so its partition is blocked", "record", name(), "error", err)
		}
		// Retries have no limit, and must not block the group. After a pause, only later polls do
		// that, and their records are still being handled.
		if !b.isPaused.Load() {
			h.client.AllowRebalance()
		}
		watch.Sleep(ctx, cmp.Or(d.Delay, idemqueue.Pause(try)), holdsMessage)
	}
	return false
}
