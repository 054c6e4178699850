package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/owner"
)

// ResumableFunction returns the name that an [Unfinished] call's function has in idem.Wrap. It returns
// "" for any other record, or if the name was lost when a long scope was shortened.
func (r Record) ResumableFunction() string {
	if r.Status != Unfinished || len(r.Scopes) == 0 {
		return ""
	}
	return r.Scopes[0]
}

// CanRunNow reports whether [Store.Retry] can have Resume run an unfinished call without its backoff.
func (r Record) CanRunNow() bool {
	return r.Status == Unfinished && r.Guarantee == driver.AtLeastOnce && !r.isWindowHold
}

// AwaitsRunNow reports whether someone already did that, and nothing has run the call since.
func (r Record) AwaitsRunNow() bool { return r.Status == Unfinished && owner.IsRunNow(r.Owner) }

// PendingFunction summarizes one resumable function's [Unfinished] calls.
type PendingFunction struct {
	Operation, Name string // Name may be empty; see [Record.ResumableFunction]
	Calls           int
	Since           time.Time  // when the oldest call began
	Oldest          driver.Key // that call
	FirstWindowEnd  time.Time  // zero if no call has a rerun window

	OldestIsOverdue bool // see [Record.CallIsOverdue]; only [Store.CheckOldestCalls] sets it

	// Sample holds up to [maxErrorsSampled] of the oldest calls. Only [Store.SampleErrors] sets it.
	Sample FailedCalls
}

// pendingByOperationAndName holds a [PendingFunction] for each operation and name.
type pendingByOperationAndName map[[2]string]*PendingFunction

func pendingID(call *Record) [2]string {
	return [2]string{operationOf(call.Stored), call.ResumableFunction()}
}

func (all pendingByOperationAndName) add(call *Record) {
	id := pendingID(call)
	if all[id] == nil {
		all[id] = &PendingFunction{Operation: id[0], Name: id[1]}
	}
	f := all[id]
	if f.Calls == 0 || call.Began.Before(f.Since) {
		f.Since, f.Oldest = call.Began, call.Stored
	}
	f.Calls++
	f.FirstWindowEnd = earlier(f.FirstWindowEnd, call.WindowEnd)
}

func (all pendingByOperationAndName) sorted() []*PendingFunction {
	return slices.SortedFunc(maps.Values(all), func(a, b *PendingFunction) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Name, b.Name))
	})
}

// maxErrorsSampled limits the errors that an overview reads for each function, because each one takes
// a request.
const maxErrorsSampled = 200

// SampleErrors sets the Sample of each of the overview's pending functions.
func (s *Store) SampleErrors(ctx context.Context, o *Overview) error {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	var oldest []driver.Record
	sampled := map[[2]string]int{}
	for i := range o.unfinished {
		if call := &o.unfinished[i]; sampled[pendingID(call)] < maxErrorsSampled {
			sampled[pendingID(call)]++
			oldest = append(oldest, call.raw)
		}
	}
	calls, err := s.withLastErrors(ctx, oldest)
	for i := range calls {
		f := o.pending[pendingID(&calls[i].Record)]
		f.Sample = append(f.Sample, calls[i])
	}
	return err
}

// PendingCalls searches the whole store for a resumable function's [Unfinished] calls, and sorts them by
// when they began. hasJobs reports whether a job handler of the same name has waiting jobs.
func (s *Store) PendingCalls(ctx context.Context, operation, function string) (_ FailedCalls, hasJobs bool, _ error) {
	l, err := driverAs[driver.Lister](s, "list")
	if err != nil {
		return nil, false, err
	}
	if operation == "" || function == "" {
		return nil, false, ErrNotUnsent
	}

	found := map[driver.Key]driver.Record{} // Redis may list one twice
	p := driver.ListParams{KeySpace: operation, Unfinished: true, SkipCompleted: true, SkipSteps: true}
	_, err = scanRecords(ctx, l, p, ScanAll, func(records []driver.Record) {
		for i := range records {
			r := &records[i]
			if name := NameOf(r.Key); name.Operation != operation || len(name.Scopes) == 0 || name.Scopes[0] != function {
				continue
			}
			hasJobs = hasJobs || statusOf(r) == Waiting
			if statusOf(r) == Unfinished {
				found[r.Key] = *r
			}
		}
	})
	if err != nil {
		return nil, false, err
	}
	calls, err := s.withLastErrors(ctx, slices.Collect(maps.Values(found)))
	if err != nil {
		return nil, false, err
	}
	return calls, hasJobs, s.addDueTimes(ctx, calls)
}

// noStoredError is the [FailedCall.Error] of a call that crashed, or that only its client has tried.
const noStoredError = "(no error is stored until a run by Resume fails)"

// These are the values of [FailedCall.Skip] for an unfinished call.
const (
	skippedAsAtMostOnce = "its guarantee isn't at-least-once, so it keeps its own schedule"
	skippedAsCrashing   = "its last two runs were interrupted, so it may crash the process, and Resume runs it alone"
)

// withLastErrors reads the unfinished calls' last errors, and sorts the calls by when they began.
func (s *Store) withLastErrors(ctx context.Context, records []driver.Record) (FailedCalls, error) {
	calls := make(FailedCalls, len(records))
	byKey := make(map[driver.Key]*FailedCall, len(records))
	for i := range records {
		call := &calls[i]
		call.Record, call.Error = newRecord(&records[i]), noStoredError
		call.raw = records[i]
		switch {
		case call.AwaitsRunNow(), call.isWindowHold:
			call.IsDue = true
		case !call.CanRunNow():
			call.Skip = skippedAsAtMostOnce
		case engine.HasCrashedTwice(&call.raw):
			call.Skip = skippedAsCrashing
		}
		byKey[call.Stored] = call
	}

	_, err := s.forEachJob(records, func(r *driver.Record) (bool, error) {
		last, err := engine.ReadLastFailure(ctx, s.driver, r)
		if call := byKey[r.Key]; len(last.Failure) > 0 {
			call.Error, call.FailedAt = messageOf(last.Failure), last.WrittenAt
		}
		return true, err
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(calls, func(a, b FailedCall) int { return cmp.Or(a.Began.Compare(b.Began), cmp.Compare(a.Key, b.Key)) })
	return calls, nil
}

// RunPendingCalls has Resume run calls from [Store.PendingCalls] without their backoff, and returns how
// many it changed. It leaves out those that are due or have a Skip reason, and any that ended since they
// were listed. If a record can't be changed, it continues with the others and returns the first error.
func (s *Store) RunPendingCalls(ctx context.Context, calls FailedCalls, why Reason) (changed int, err error) {
	if err := why.check(); err != nil || len(calls) == 0 {
		return 0, err
	}
	var records []driver.Record
	for i := range calls {
		if calls[i].isRetryable() {
			records = append(records, calls[i].raw)
		}
	}

	changed, err = s.changeJobs(records, func(call *driver.Record) error { return s.runNow(ctx, call) })
	about := Record{Operation: calls[0].Operation, Scopes: []string{calls[0].ResumableFunction()}, Status: Unfinished}
	action := fmt.Sprintf("retry unfinished calls (%d of %d)", changed, len(calls))
	s.audit(ctx, Change{Action: action, Record: about, Reason: why, Err: err, HadNoEffect: changed == 0})
	return changed, err
}

// runNow makes an unfinished call due, or returns [ErrChanged]. Unlike [Store.makeDue], it leaves the
// call's rerun window as it is.
func (s *Store) runNow(ctx context.Context, call *driver.Record) error {
	applied, err := engine.RunNow(ctx, s.driver, call)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return fmt.Errorf("the %s driver cannot run an unfinished call early: %w", s.driver.Capabilities().Name, ErrUnsupported)
	case err == nil && !applied:
		return ErrChanged
	}
	return err
}
