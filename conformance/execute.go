package conformance

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
)

var executeCases = []testCase{
	{
		"execute/runs-once-and-replays",
		"idem.Execute runs the function once, and its duplicates, on any handle, get the same value.",
		needs{declaresAtLeastOnce}, func(s *suite) { s.runsOnce(idem.AtLeastOnce) },
	},
	{
		"execute/guard-runs-once-and-replays",
		"Under AtMostOnce idem.Execute runs the function once, and its duplicates, on any handle, get the same value.",
		needs{declaresAtMostOnce}, func(s *suite) { s.runsOnce(idem.AtMostOnce) },
	},
	{
		"execute/zero-results-are-results",
		"Zero, empty and nil results are stored and replayed unchanged.",
		needs{declaresAtLeastOnce}, zeroResultsAreResults,
	},
	{
		"execute/one-of-many-runs",
		"Of many concurrent calls, through several handles, one runs the function, and all that wait get its result.",
		needs{declaresAtLeastOnce}, oneOfManyRuns,
	},
	{
		"execute/in-progress-is-told",
		"While the function runs, however long that takes, duplicates on another handle return ErrInProgress with a time after which to retry.",
		needs{declaresAtLeastOnce}, inProgressIsTold,
	},
	{
		"execute/mismatch-is-refused",
		"A call with another fingerprint returns ErrMismatch while the function runs, after its lease has expired and after " +
			"its completion, and does not block calls with the right one.",
		needs{declaresAtLeastOnce}, mismatchIsRefused,
	},
	{
		"execute/failures-replay-or-release",
		"A permanent failure is stored and replayed, and after a transient one the next call runs the function.",
		needs{declaresAtLeastOnce}, failuresReplayOrRelease,
	},
}

const number = "pay-42"

// operation returns a new operation that keeps its records in d. All these operations have the same
// name, so a case can use several of them to simulate several processes.
func (s *suite) operation(d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	logger := slog.New(slog.NewTextHandler(notices{s.recorder}, nil))
	op, err := idem.NewOperation("conformance", d, g, append(opts, idem.WithLogger(logger))...)
	if err != nil {
		s.Fatalf("idem.NewOperation: %v", err)
	}
	return op
}

// notices writes the log of the engine into the log of the case.
type notices struct{ r *recorder }

func (n notices) Write(p []byte) (int, error) {
	n.r.log(string(p))
	return len(p), nil
}

// call calls idem.ExecuteResult for a fixed key.
func (s *suite) call(op *idem.Operation, fn func(context.Context) (string, error), opts ...idem.ExecuteOption) (idem.Result[string], error) {
	return idem.ExecuteResult(withHandle(s.ctx, op.Driver()), number, fn, append(opts, idem.On(op))...)
}

func returns(v string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return v, nil }
}

// runs makes a call, and checks that the function runs.
func (s *suite) runs(op *idem.Operation, opts ...idem.ExecuteOption) idem.Result[string] {
	res, err := s.call(op, returns("ran"), opts...)
	if err != nil || res.Value != "ran" || res.Replayed || !res.Recorded {
		s.Errorf("the call returned %q (replayed %v, recorded %v), %v; want a new run", res.Value, res.Replayed, res.Recorded, err)
	}
	return res
}

// replays makes a call, and checks that it replays the value.
func (s *suite) replays(op *idem.Operation, value string, opts ...idem.ExecuteOption) {
	res, err := s.call(op, s.neverRuns, opts...)
	if err != nil || res.Value != value || !res.Replayed {
		s.Errorf("the call returned %q (replayed %v), %v; want a replay of %q", res.Value, res.Replayed, err, value)
	}
}

// denies makes a call, and checks that it fails with the given reason.
func (s *suite) denies(op *idem.Operation, reason error, opts ...idem.ExecuteOption) idem.Error {
	_, err := s.call(op, s.neverRuns, opts...)
	var e *idem.Error
	if !errors.As(err, &e) || !errors.Is(err, reason) {
		s.Fatalf("the call returned %v, want %v", err, reason)
	}
	return *e
}

func (s *suite) neverRuns(context.Context) (string, error) {
	s.Errorf("the function ran")
	return "ran again", nil
}

func (s *suite) runsOnce(g idem.Guarantee) {
	first := s.runs(s.operation(s.d, g))
	if first.Fence <= 0 || first.Attempt != 1 || first.CompletedAt.IsZero() {
		s.Errorf("fence %d, attempt %d, completed at %v", first.Fence, first.Attempt, first.CompletedAt)
	}
	for _, d := range s.handles(2) {
		s.replays(s.operation(d, g), "ran")
	}
}

func zeroResultsAreResults(s *suite) {
	op := s.operation(s.d, idem.AtLeastOnce)
	zeroResult(s, op, "int", 0)
	zeroResult(s, op, "string", "")
	zeroResult(s, op, "bool", false)
	zeroResult(s, op, "struct", struct{}{})
	zeroResult[[]int](s, op, "nil slice", nil)
	zeroResult(s, op, "empty slice", []int{})
	zeroResult[*int](s, op, "nil pointer", nil)
	zeroResult(s, op, "bytes", []byte{0, 0xff})
}

func zeroResult[T any](s *suite, op *idem.Operation, id string, v T) {
	for call := range 2 {
		res, err := idem.ExecuteResult(s.ctx, id, func(context.Context) (T, error) { return v, nil }, idem.On(op))
		if err != nil || !reflect.DeepEqual(res.Value, v) || res.Replayed != (call == 1) {
			s.Errorf("%s, call %d: %#v (replayed %v), %v; want %#v", id, call, res.Value, res.Replayed, err, v)
		}
	}
}

func oneOfManyRuns(s *suite) {
	var ran atomic.Int32
	var ops []*idem.Operation
	for _, d := range s.handles(4) {
		ops = append(ops, s.operation(d, idem.AtLeastOnce, idem.WithWait(long)))
	}
	s.parallel(40, func(i int) {
		res, err := s.call(ops[i%len(ops)], func(context.Context) (string, error) {
			ran.Add(1)
			time.Sleep(50 * time.Millisecond)
			return "ran", nil
		})
		if err != nil || res.Value != "ran" {
			s.Errorf("a call returned %q, %v; want the result of the only run", res.Value, err)
		}
	})
	if n := ran.Load(); n != 1 {
		s.Errorf("the function ran %d times, want once", n)
	}
}

func inProgressIsTold(s *suite) {
	d, lasts := s.d, func() { time.Sleep(long / 2) } // called four times, so the function runs for twice the lease
	switch {
	case s.h.Bubble:
	case s.caps.Ephemeral: // the engine does not renew its leases
		lasts = func() {}
	default:
		d, lasts = s.renewing()
	}
	op := s.operation(d, idem.AtLeastOnce, idem.WithLeaseTTL(long))
	other := s.operation(s.peer(), idem.AtLeastOnce)
	res, err := s.call(op, func(context.Context) (string, error) {
		for range 4 {
			if e := s.denies(other, idem.ErrInProgress); e.RetryAfter <= 0 {
				s.Errorf("RetryAfter is %v", e.RetryAfter)
			}
			lasts()
		}
		return "ran", nil
	})
	if err != nil || !res.Recorded {
		s.Errorf("the first call returned recorded %v, %v", res.Recorded, err)
	}
	s.replays(other, "ran")
}

// renewing returns a driver whose leases the engine renews early, and a function that waits for the next renewal.
func (s *suite) renewing() (d driver.Driver, renewal func()) {
	renewals := make(chan struct{})
	d = faults.Inject(faults.WithEarlyRenewals(s.d), func(c faults.Call) faults.CallFault {
		if c.Method == "Renew" {
			select {
			case renewals <- struct{}{}:
			default:
			}
		}
		return faults.CallFault{}
	})
	return d, func() {
		select {
		case <-renewals:
		case <-time.After(long):
			s.Errorf("the lease was not renewed within a minute")
		}
	}
}

func mismatchIsRefused(s *suite) {
	mine, others := idem.WithFingerprint("mine"), idem.WithFingerprint("other")
	op := s.operation(s.d, idem.AtLeastOnce)
	other := s.operation(s.peer(), idem.AtLeastOnce)
	inFlight := idem.WithScope("in flight")
	_, err := s.call(op, func(context.Context) (string, error) {
		s.denies(other, idem.ErrMismatch, others, inFlight)
		return "ran", nil
	}, mine, inFlight)
	if err != nil {
		s.Errorf("the first call returned %v", err)
	}
	s.abandons(idem.AtLeastOnce, mine)
	s.denies(op, idem.ErrMismatch, others)
	s.runs(op, mine)
	s.denies(op, idem.ErrMismatch, others)
	s.replays(op, "ran", mine)
}

func failuresReplayOrRelease(s *suite) {
	op := s.operation(s.d, idem.AtLeastOnce)
	fails := func(err error) func(context.Context) (string, error) {
		return func(context.Context) (string, error) { return "", err }
	}
	if _, err := s.call(op, fails(context.DeadlineExceeded)); !errors.Is(err, context.DeadlineExceeded) {
		s.Errorf("after a transient failure, the call returned %v; want that failure", err)
	}
	declined := errors.New("declined")
	if _, err := s.call(op, fails(idem.Permanent(declined))); !errors.Is(err, declined) {
		s.Errorf("after a transient failure, the next call returned %v; want its own failure", err)
	}
	_, err := s.call(op, s.neverRuns)
	var replayed *idem.ReplayedError
	if !errors.As(err, &replayed) || replayed.Message != declined.Error() {
		s.Errorf("the duplicate returned %v, want the stored failure", err)
	}
}
