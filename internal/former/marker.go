package former

import (
	"bytes"
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/callstate"
)

// movedMarkerOutcome is stored under a request's former key when the request runs under its current
// one. Its bytes must never change. It isn't a valid envelope, so earlier versions of idem return
// ErrUnreadable for it.
var movedMarkerOutcome = []byte("moved to another key")

// movedKeyText tells a caller that a later version of the program marked its key as moved.
const movedKeyText = "another version of your program moved this request to a new key with WithFormerKey, and only that version can respond to it"

// markMoved stores movedMarkerOutcome under a former key whose record had the given number of
// attempts when it was read. marked is false if an earlier version of the program used the key
// since then.
func (r *Request) markMoved(ctx context.Context, key driver.Key, attempts int) (marked bool, err error) {
	s := r.Config.Settings
	s.Policy = engine.PolicyRelease
	s.FailOpen = false
	s.Reconcile = false
	s.RerunWindow = 0
	s.OwnTransaction = false
	s.Retention = s.HalfDoneRetention()
	s.Tombstone = 0

	e := markerEngine(r.Op)
	if err := e.CheckNesting(ctx, key); err != nil {
		return false, misuse(err)
	}
	call := &engine.Execution{
		Key: key, Owner: callstate.FormerKeyMarker.Owner(), Admitted: true, Settings: &s,
		Task: markerTask{seenAttempts: attempts}, Reporter: newMarkerReporter(r.Reporter), Origin: r.Origin,
	}
	a, err := e.Execute(ctx, call)
	switch {
	case errors.Is(err, errKeyUsed):
		return false, nil
	case err != nil:
		return false, err
	case a.Ran && !a.Recorded && r.Op.Guarantee != driver.ExactlyOnce: // a joined transaction stores the marker when its caller commits
		return false, &engine.Problem{Reason: engine.StoreFailed, Err: errors.New("could not record that the former key was moved to the current key")}
	}
	return a.Ran || bytes.Equal(a.Record.Outcome, movedMarkerOutcome), nil
}

// markerEngine prefers the AtLeastOnce engine, so that a crash while writing a marker doesn't leave an
// unknown outcome.
func markerEngine(op *core.Operation) *engine.Engine {
	if op.Guarantee == driver.ExactlyOnce || !op.Caps.Guarantees.Has(driver.AtLeastOnce) {
		return op.Engine
	}
	return op.StepEngine
}

var errKeyUsed = errors.New("an earlier version of your program used the former key while this call was moving it")

// markerTask is the [engine.Task] that stores movedMarkerOutcome.
type markerTask struct{ seenAttempts int }

// Run implements [engine.Task].
func (t markerTask) Run(ctx context.Context) error {
	engine.MarkTransactionUsed(ctx)
	if engine.FromContext(ctx).Attempt > t.seenAttempts+1 {
		return errKeyUsed
	}
	return nil
}

// Encode implements [engine.Task].
func (markerTask) Encode(driver.Key, error, bool) []byte { return movedMarkerOutcome }

// Judge implements [engine.Task].
func (markerTask) Judge(context.Context, error) engine.Verdict { return engine.NotPermanent }

// markerReporter is the [engine.Reporter] of a marker, which no observer sees.
type markerReporter struct{ core.Reporter }

func newMarkerReporter(ofCall *core.Reporter) *markerReporter {
	unobserved := *ofCall.Config
	unobserved.Observer = core.Observer{}
	unobserved.Reconcile = false
	return &markerReporter{core.Reporter{Op: ofCall.Op, Config: &unobserved, Key: ofCall.Key}}
}

// NotifyOnce implements [engine.Reporter].
func (r *markerReporter) NotifyOnce(ctx context.Context, n engine.Notice) { r.NotifyOnceFor(ctx, 0, n) }

// ReportNeverEnlisted implements [engine.Reporter]. A marker never has a transaction of its own.
func (*markerReporter) ReportNeverEnlisted(context.Context) {}
