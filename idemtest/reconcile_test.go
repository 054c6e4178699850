package idemtest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// reconcilingLater sends key to a provider that doesn't deduplicate. After a delay, its reconciler
// passes the charge's ID, or "" if there is none, to decide.
func reconcilingLater(key string, decide func(id string) (idem.Outcome, error)) version {
	return func(p *Process) Call {
		charge := p.Effect("charge")
		return execute(p, idem.AtMostOnce, func(ctx context.Context) (string, error) { return charge.Do(ctx, key) },
			idem.WithReconcileAfter(24*time.Hour),
			idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return decide(charge.Find(key)) }))
	}
}

func trustProvider(id string) (idem.Outcome, error) {
	if id == "" {
		return idem.NotRun(), nil
	}
	return idem.Succeeded(id), nil
}

var rejectUnknown = WithCheck(func(end End) error {
	if end.Unknown {
		return errors.New("the outcome is still unknown")
	}
	return nil
})

func TestDelayedReconcilerRunsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	build := reconcilingLater("a", func(string) (idem.Outcome, error) { panic("reached the reconciler") })
	if got := reports(t, build); len(got) > 0 {
		t.Errorf("got %v, want no report", got)
	}
	wantReport(t, reports(t, build, SkipReconcileDelay())["crash after charge"], "reached the reconciler")
}

func TestCorrectReconcilerSettlesEveryOutcome(t *testing.T) {
	t.Parallel()
	if got := reports(t, reconcilingLater("a", trustProvider), SkipReconcileDelay(), rejectUnknown); len(got) > 0 {
		t.Errorf("got %v, want no report", got)
	}
}

// A retry whose input differs from the stored one claims a second time, to adopt that input, before
// it reconciles.
func TestDelayIsSkippedUntilAClaimReconciles(t *testing.T) {
	t.Parallel()
	type order struct{ ID, Trace int64 }
	var traces atomic.Int64
	build := func(p *Process) Call {
		charge := p.Effect("charge")
		op := quietOperation(p, "payments", idem.AtMostOnce, idem.WithReconcileAfter(24*time.Hour),
			idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return trustProvider(charge.Find("a")) }))
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(func(o order) int64 { return o.ID }),
			func(ctx context.Context, _ order) (string, error) { return charge.Do(ctx, "a") },
			idem.Resumable(), idem.WithInputFingerprint("ID"))
		testenv.Must(t, err)
		p.Resume(op)
		return Func(func(ctx context.Context) (string, error) { return pay(ctx, order{ID: 7, Trace: traces.Add(1)}) })
	}
	if got := reports(t, build, SkipReconcileDelay(), rejectUnknown); len(got) > 0 {
		t.Errorf("got %v, want no report", got)
	}
}

func TestWrongReconcilerIsFound(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		outcome  idem.Outcome
		schedule string
		findings []string
	}{
		{idem.NotRun(), "crash after charge", []string{"charge happened 2 times", "Have your reconciler"}},
		{idem.Succeeded("charge-1"), "crash before charge", []string{"succeeded without charge"}},
		{idem.Succeeded(1), "crash after charge", []string{"still unknown"}},
	} {
		build := reconcilingLater("a", func(string) (idem.Outcome, error) { return test.outcome, nil })
		wantReport(t, reports(t, build, SkipReconcileDelay(), rejectUnknown)[test.schedule], test.findings...)
	}
}

func TestReconcilerMayLeaveTheOutcomeToAnOperator(t *testing.T) {
	t.Parallel()
	lookups := 0
	c, err := newConfig(reconcilingLater("a", func(string) (idem.Outcome, error) {
		lookups++
		return idem.Outcome{}, ErrOutage
	}), []Option{SkipReconcileDelay()})
	testenv.Must(t, err)

	wantReport(t, c.runSchedule(t, faultSchedule{first: faultInjection{Crash, "after charge"}}).failureReport())
	if lookups != 1 {
		t.Errorf("got %d lookups, want 1", lookups)
	}
}

func TestDelayedReconcilerMustFindAnEarlierVersionsCharge(t *testing.T) {
	t.Parallel()
	refactor{
		old:      reconcilingLater("a", trustProvider),
		broken:   reconcilingLater("b", trustProvider),
		findings: []string{"charge happened 2 times"},
	}.check(t, SkipReconcileDelay())
}
