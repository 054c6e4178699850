package idemdynamodb

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
)

const (
	maxBatchItems = 25 // DynamoDB's limit for BatchWriteItem

	// maxThrottledAttempts limits how often in a row a move sends a request that makes no progress.
	maxThrottledAttempts = 20
)

var capacityBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: 2 * time.Second}

// waitForCapacity backs off after a throttled attempt, and reports whether another is allowed.
func waitForCapacity(ctx context.Context, attempt int) bool {
	return attempt < maxThrottledAttempts && wait.Sleep(ctx, capacityBackoff.Jittered(attempt))
}

// Import implements [driver.Mover]. It needs permission for BatchWriteItem, and returns [driver.ErrInvalid]
// for a commit mark, which only a SQL store can use.
func (s *Store) Import(ctx context.Context, p driver.ImportParams) error {
	now := s.now().Now
	var links, records []attributes
	for i := range p.Entries {
		e := &p.Entries[i]
		it := item{Record: moving.ToRecord(e, epoch), key: e.Key, revision: newRevision(), writtenAt: now}
		switch {
		case len(e.Payload) > maxPayloadSize:
			return fmt.Errorf("idemdynamodb: %w", moving.TooLarge(e, maxPayloadSize))
		case e.CommitMark || !it.Valid():
			return errs.Wrapf(driver.ErrInvalid, "idemdynamodb: %s is not a valid record", e)
		case e.Step != nil:
			it.Pinned = moving.IsFinishedStep(e)
			links = append(links, encodeImportedLink(&it, e.Step))
		}
		records = append(records, s.encodeItem(&it))
		s.recent.observe(item{key: e.Key})
	}

	// A pinned step without a link would never expire; see steps.go.
	if err := s.putAll(ctx, links); err != nil {
		return err
	}
	return s.putAll(ctx, records)
}

// encodeImportedLink returns a link that Purge leaves alone until the step's call has had time to arrive.
func encodeImportedLink(step *item, of *driver.StepOf) attributes {
	link := newStepLink(step.key, of)
	reviewAt := step.writtenAt.Add(epoch.Span(moving.MinStepLife))
	if step.Pinned {
		reviewAt = min(max(reviewAt, step.End.Add(step.Retention)), record.Never-1)
	}
	return link.encode(stepQueue.entryFor(link.step, reviewAt))
}

// putAll writes the items without a condition.
func (s *Store) putAll(ctx context.Context, items []attributes) error {
	writes := make([]types.WriteRequest, len(items))
	for i, a := range items {
		writes[i].PutRequest = &types.PutRequest{Item: a}
	}
	return eachParallel(slices.Collect(slices.Chunk(writes, maxBatchItems)), func(batch []types.WriteRequest) error { return s.writeBatch(ctx, batch) })
}

// writeBatch resends whatever DynamoDB leaves unprocessed, which it does without an error.
func (s *Store) writeBatch(ctx context.Context, writes []types.WriteRequest) error {
	for attempt := 1; ; attempt++ {
		out, err := s.client.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{s.table: writes}})
		switch {
		case err == nil && len(out.UnprocessedItems[s.table]) == 0:
			return nil
		case err == nil:
			if len(out.UnprocessedItems[s.table]) < len(writes) {
				attempt = 1
			}
			writes = out.UnprocessedItems[s.table]
			err = errs.Wrapf(driver.ErrBusy, "the table left %d items unprocessed; raise its write capacity", len(writes))
		case !isThrottling(err) && !isConflict(err):
			return s.requestError(ctx, err)
		}
		if !waitForCapacity(ctx, attempt) {
			return s.requestError(ctx, err)
		}
	}
}
