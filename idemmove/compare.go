package idemmove

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/diskmap"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/format/callstate"
)

// comparison finds out what a move has to write. No store can list the records that changed or were deleted,
// so it reads all of both, at the same time. The later reads need only go back to the oldest difference.
type comparison struct {
	*move

	originals, copies summaries
	since             time.Time // no finished entry that differs is older; zero until the stores are compared
	uncopied          int       // how many lasting calls differ, and weren't written yet
}

func newComparison(m *move) *comparison {
	return &comparison{move: m, originals: summaries{Map: diskmap.New()}, copies: summaries{Map: diskmap.New(), keepsIDs: true}}
}

func (c *comparison) close() {
	_, _ = c.originals.Close(), c.copies.Close() // they only free temporary files
}

// run compares the stores, and deletes the copies whose originals are gone.
func (c *comparison) run(ctx context.Context) error {
	if err := c.readBoth(ctx); err != nil {
		return err
	}
	if err := c.checkFit(ctx); err != nil {
		return err
	}

	oldest, soon, hasLeftovers := millis.TimeOf(c.start), c.soon(), false
	err := join(&c.originals, &c.copies, func(original, copied *summary, id []byte) error {
		if copied != nil && c.ranInNewStore(copied, original) && copied.changesAt > soon {
			return usedError(entryWithID(string(id)))
		}
		if original == nil {
			hasLeftovers = true
			return nil
		}
		if c.report.Records++; !original.isCopiedAs(copied) {
			c.countUncopied(original, 1)
			oldest = min(oldest, original.exportedSince())
		}
		if original.needsStepsRewritten(copied, c.latestEnd()) {
			oldest = min(oldest, millis.TimeOf(time.UnixMicro(original.generation)))
		}
		return nil
	})
	// In a store without a clock of its own, a later call's time may be earlier.
	c.since = millis.Date(oldest).Add(-maxClockSkew)
	if c.isFirst {
		c.since = time.Time{}
	}
	if err != nil || !hasLeftovers {
		return err
	}
	return c.deleteLeftovers(ctx)
}

// latestEnd returns a time by which the move is over.
func (m *move) latestEnd() record.Time { return millis.TimeOf(m.start.Add(24 * time.Hour)) }

// countUncopied leaves out what the old store may delete during the move.
func (c *comparison) countUncopied(s *summary, change int) {
	if !s.isStep && s.changesAt > c.latestEnd() {
		c.uncopied += change
	}
}

func (c *comparison) readBoth(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var reads sync.WaitGroup
	read := func(r reading, f func(*item) error) {
		if err := c.read(ctx, r, f); err != nil {
			stop(err)
		}
	}
	reads.Go(func() {
		read(reading{side: c.to, withSealed: true}, func(it *item) error { return c.copies.put(it.id, &it.summary) })
	})
	read(reading{side: c.from, stage: "Comparing"}, func(it *item) error {
		c.lastClaim = max(c.lastClaim, it.summary.claimedAt)
		return cmp.Or(c.examine(ctx, &it.entry), c.checkIdle(&it.entry), c.originals.put(it.id, &it.summary))
	})
	reads.Wait()
	return context.Cause(ctx)
}

func (m *move) checkIdle(e *driver.Entry) error {
	switch {
	case m.Prepare:
		return nil
	case e.ClaimedAt.After(m.start):
		return changedError(e)
	}
	return checkNotRunning(e, m.from)
}

func checkNotRunning(e *driver.Entry, in *side) error {
	// A claim that only stores a job isn't running, since that job starts once the claim's lease expires.
	if e.State != driver.StateClaimed || callstate.ParseOwner(e.Owner).Role == callstate.Job || !e.End.After(in.now()) {
		return nil
	}
	left := e.End.Sub(in.now()).Truncate(time.Second) + time.Second
	return fmt.Errorf("%s is running in %q; stop the service, or if it crashed, try again in %v", nameOf(e), callstate.OwnerOfLastCall(e.Owner), left)
}

func changedError(e *driver.Entry) error {
	return fmt.Errorf("%s changed in the old store during the move; stop the service, and try again", nameOf(e))
}

// nameOf names a step by its call, whose key an operator knows.
func nameOf(e *driver.Entry) string {
	if call := moving.CallOfStep(e.Key); call != nil {
		return "a step of " + (&driver.Entry{Key: call.Key}).String()
	}
	return e.String()
}

// ranInNewStore recognizes a call that a process made there because it ignores signs. That call must not be lost.
func (m *move) ranInNewStore(found, original *summary) bool {
	if found.isStep || found.isForgotten || found.claimedAt <= record.Time(m.to.sign.LastClaim) {
		return false
	}
	// It may also be the copy of a call that ran while the stores were last compared.
	return original == nil || found.fence > original.fence || found.hasOutcome && !original.isForgotten && found.generation != original.generation
}

func usedError(e *driver.Entry) error {
	return fmt.Errorf("%s ran in the new store, or was forgotten in the old one; stop any program that uses the new store, "+
		"check the key in both, and forget it in the new one; if only the new one has it, first make sure that no one retries it", e)
}

func (c *comparison) deleteLeftovers(ctx context.Context) error {
	// They were over before the move began, so that no store shows them, and the next purge deletes them.
	over := c.start.Add(-driver.FenceMemory - maxClockSkew - time.Second)
	w := c.newWriter(c.to)
	return w.close(ctx, join(&c.originals, &c.copies, func(original, copied *summary, id []byte) error {
		if original != nil || copied.isForgotten {
			return nil
		}
		e := entryWithID(string(id))
		if e.CommitMark { // a store deletes a mark by itself once its generation is over
			return nil
		}
		return w.add(ctx, string(id), new(forgotten(e.Key, copied.fence, over)), false)
	}))
}
