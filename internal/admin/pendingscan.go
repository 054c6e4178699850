package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

// A function's pending calls are read one batch at a time, for the preview and again for the retry, so that the tools
// need as little memory for a million as for a thousand.

const (
	pendingBatchSize = 500

	// maxSortedRetries is how many calls a bulk retry holds, so that it can begin with the oldest of them.
	maxSortedRetries = 20_000
)

// PreviewPendingCalls searches the whole store for the calls of a resumable function that Resume is working on.
func (s *Store) PreviewPendingCalls(ctx context.Context, sel Selection) (*Preview, error) {
	if err := sel.check(); err != nil {
		return nil, err
	}
	preview, due := newPreview(), newDueTimes(s)
	hasJobs, err := s.scanPendingCalls(ctx, &sel, func(calls FailedCalls) error {
		if err := s.describeCauses(ctx, calls); err != nil {
			return err
		}
		for i := range calls {
			if call := &calls[i]; sel.matches(call) {
				var err error
				if call.NextRun, err = due.of(ctx, &call.Record); err != nil {
					return err
				}
				preview.add(call)
			}
		}
		return nil
	})
	preview.HasJobs = hasJobs
	return preview, err
}

// RunPendingCalls has Resume run the selected calls without their backoff, and returns how many it changed. It leaves
// out those that are due or have a Skip reason. If a record can't be changed, it continues with the others and returns
// the first error.
func (s *Store) RunPendingCalls(ctx context.Context, sel Selection, why Reason) (changed int, err error) {
	if err := cmp.Or(why.check(), sel.check()); err != nil {
		return 0, err
	}

	// Resume runs them in this order, and a routine wait has no window that's running out.
	run := bulkRun{store: s}
	for _, wantsRoutine := range []bool{false, true} {
		_, err = s.scanPendingCalls(ctx, &sel, func(calls FailedCalls) error {
			calls = slices.DeleteFunc(calls, func(c FailedCall) bool { return c.isRoutineWait() != wantsRoutine })
			if sel.needsErrors() {
				if err := s.describeCauses(ctx, calls); err != nil {
					return err
				}
			}
			run.add(ctx, calls.Select(sel))
			return nil
		})
		run.flush(ctx)
		if err != nil {
			break
		}
	}

	err = cmp.Or(err, run.firstErr)
	if run.selected > 0 || err != nil {
		about := Record{Operation: sel.Operation, Scopes: []string{sel.Function}, Status: Unfinished}
		action := fmt.Sprintf("retry unfinished calls (%d of %d)", run.changed, run.selected)
		s.audit(ctx, Change{Action: action, Record: about, Reason: why, Err: err, HadNoEffect: run.changed == 0})
	}
	return run.changed, err
}

// bulkRun makes calls due, the oldest first.
type bulkRun struct {
	store *Store
	held  []driver.Record

	selected, changed int
	firstErr          error
}

func (b *bulkRun) add(ctx context.Context, calls FailedCalls) {
	b.selected += len(calls)
	for i := range calls {
		if calls[i].isRetryable() {
			b.held = append(b.held, calls[i].raw)
		}
	}
	if len(b.held) >= maxSortedRetries {
		b.flush(ctx)
	}
}

func (b *bulkRun) flush(ctx context.Context) {
	slices.SortFunc(b.held, func(x, y driver.Record) int { return cmp.Compare(x.Generation, y.Generation) })
	n, err := b.store.changeJobs(ctx, b.held, func(call *driver.Record) error { return b.store.runNow(ctx, call) })
	b.held, b.changed, b.firstErr = b.held[:0], b.changed+n, cmp.Or(b.firstErr, err)
}

// isRoutineWait reports whether the call's provider last said that it's working on the request.
func (r Record) isRoutineWait() bool {
	return r.Status == Waiting && callstate.Of(&r.raw).Wait().Until > 0
}

// scanPendingCalls passes see the function's calls that have the selected status, without their causes. hasJobs is for
// [Preview.HasJobs].
func (s *Store) scanPendingCalls(ctx context.Context, sel *Selection, see func(FailedCalls) error) (hasJobs bool, _ error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var seeErr error
	for _, p := range []driver.ListParams{{Unfinished: true}, {State: driver.StateUncertain}} {
		p.KeySpace, p.SkipCompleted, p.SkipSteps = sel.Operation, true, true
		_, err := scanRecords(ctx, s.driver.Lister, p, ScanAll, func(page []driver.Record) {
			for batch := range slices.Chunk(sel.keepOwn(page, &p), pendingBatchSize) {
				hasJobs = hasJobs || slices.ContainsFunc(batch, func(r driver.Record) bool { return isJobKey(r.Key) && statusOf(&r) == Waiting })
				var calls FailedCalls
				if calls, seeErr = s.pendingCallsIn(ctx, batch, sel.Status); seeErr == nil {
					seeErr = see(calls)
				}
				if seeErr != nil {
					stop()
					return
				}
			}
		})
		if err := cmp.Or(seeErr, err); err != nil {
			return false, err
		}
	}
	return hasJobs, nil
}

// keepOwn returns the function's records in a page. Both scans list a call whose window just ended, so its stored state
// decides which one it belongs to.
func (sel *Selection) keepOwn(page []driver.Record, scan *driver.ListParams) []driver.Record {
	isListed := make(map[driver.Key]bool, len(page)) // Redis may list one twice
	return slices.DeleteFunc(page, func(r driver.Record) bool {
		name, isRepeat := NameOf(r.Key), isListed[r.Key]
		isListed[r.Key] = true
		isOwn := name.Operation == sel.Operation && len(name.Scopes) > 0 && name.Scopes[0] == sel.Function
		return !isOwn || isRepeat || (r.State == driver.StateUncertain) == scan.Unfinished
	})
}

func (s *Store) pendingCallsIn(ctx context.Context, batch []driver.Record, status Status) (FailedCalls, error) {
	records := make([]Record, 0, len(batch))
	for i := range batch {
		r := newRecord(&batch[i])
		r.raw = batch[i]
		if (r.isPendingCall() || r.mayBeAsking || r.isRunningLookup()) && (status == "" || status == r.statusBetweenRuns()) {
			records = append(records, r)
		}
	}
	if err := s.findAsking(ctx, records); err != nil {
		return nil, err
	}
	return toPendingCalls(slices.DeleteFunc(records, func(r Record) bool { return r.Status == Unknown && !r.IsAsking })), nil
}

// statusBetweenRuns returns the status that a running call had before this run. Its raw record must be set.
func (r Record) statusBetweenRuns() Status {
	switch {
	case r.Status != Running:
		return r.Status
	case waitsForProvider(&r.raw):
		return Waiting
	case r.raw.OnLapse == driver.Uncertain:
		return Unknown
	}
	return Unfinished
}
