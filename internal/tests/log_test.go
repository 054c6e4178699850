package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/ratelog"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const unknownLine = "idem: outcome unknown"

func timesOut(context.Context) (int, error) { return 0, context.DeadlineExceeded }

// collectingUnknown returns an option that appends each notice about an unknown outcome to the
// slice.
func collectingUnknown(notices *[]idem.Notice) idem.Option {
	return idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeOutcomeUnknown {
			*notices = append(*notices, n)
		}
	}})
}

func TestOnlyTheCallThatLeavesAnOutcomeUnknownSaysSo(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	var notices []idem.Notice
	op := memoryOperation(t, idem.AtMostOnce, idem.WithLogger(log.Logger()), collectingUnknown(&notices))
	pay := func() (idem.Result[int], error) {
		return idem.ExecuteResult(t.Context(), "order-7", timesOut, idem.On(op), idem.WithScope("acme"))
	}

	first, err := pay()
	if err != context.DeadlineExceeded || !first.LeftUnknown { //nolint:errorlint // the error is unchanged
		t.Errorf("got %+v and %v, want LeftUnknown and the error of the function", first, err)
	}
	retry, err := pay()
	wantError(t, err, idem.ErrOutcomeUnknown)
	if retry.LeftUnknown {
		t.Error("the retry has not run, and has LeftUnknown")
	}

	want := fmt.Sprintf(`operation=payments key=order-7 fence=%d error="context deadline exceeded" hint="check whether the function took effect`, first.Fence)
	if lines := log.Lines(); len(lines) != 1 || !strings.Contains(lines[0], want) || strings.Contains(lines[0], "acme") {
		t.Errorf("got the log %q, want one line with %s, and without the scope", lines, want)
	}
	if len(notices) != 1 || notices[0].Info.Fence != first.Fence || !errors.Is(notices[0].Err, context.DeadlineExceeded) {
		t.Errorf("got the notices %+v, want one with the fence and the cause", notices)
	}
}

func TestUnknownOutcomeIsLoggedWithItsCause(t *testing.T) {
	t.Parallel()
	for cause, fn := range map[string]func(context.Context) error{
		"DoNotRecord": func(ctx context.Context) error {
			run, _ := idem.FromContext(ctx)
			return run.DoNotRecord()
		},
		"panicked": func(context.Context) error { panic("a bug") },
		"<nil>":    func(context.Context) error { return (*fs.PathError)(nil) }, // its method Error panics
	} {
		var log testenv.Log
		op := memoryOperation(t, idem.AtMostOnce, idem.WithLogger(log.Logger()))
		func() {
			defer func() { _ = recover() }()
			_ = idem.Do(t.Context(), "order-7", fn, idem.On(op))
		}()
		if lines := log.Lines(unknownLine); len(lines) != 1 || !strings.Contains(lines[0], cause) {
			t.Errorf("got the log %q, want a line with %q", log.Lines(), cause)
		}
	}
}

func TestOutcomeIsNotCalledUnknownIfAnotherRunHasTheKey(t *testing.T) {
	t.Parallel()
	for stored, want := range map[error]bool{driver.ErrLost: false, driver.ErrInvalid: true} { // after other errors, the lease expires
		store := spy.New(t)
		store.Set(&store.CompleteHook, func(context.Context, func() error) error { return stored })
		res, _ := idem.ExecuteResult(t.Context(), "order-7", timesOut, idem.On(operationOn(t, store, idem.AtMostOnce)))
		if res.LeftUnknown != want {
			t.Errorf("the store answers %v, and LeftUnknown is %v", stored, res.LeftUnknown)
		}
	}
}

func TestUnknownOutcomeWithAReconcilerIsLoggedOnceAndSendsNoNotice(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	var notices []idem.Notice
	op := memoryOperation(t, idem.AtMostOnce, idem.WithLogger(log.Logger()), collectingUnknown(&notices),
		reconcileAtOnce, idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.Outcome{}, spy.ErrCut }))
	for range 2 { // the second call asks the reconciler in vain
		_, _ = idem.Execute(t.Context(), "order-7", timesOut, idem.On(op))
	}
	if len(log.Lines(unknownLine)) != 1 || len(notices) != 0 {
		t.Errorf("got the log %q and the notices %+v, want one line and no notice", log.Lines(), notices)
	}
}

func TestLogCountsTheUnknownOutcomesThatItLeavesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log testenv.Log
		var notices []idem.Notice
		op := memoryOperation(t, idem.AtMostOnce, idem.WithLogger(log.Logger()), collectingUnknown(&notices))
		for n := range ratelog.Lines + 7 {
			_, _ = idem.Execute(t.Context(), strconv.Itoa(n), timesOut, idem.On(op))
		}
		time.Sleep(ratelog.Period)
		synctest.Wait()

		if lines := len(log.Lines("fence=")); lines != ratelog.Lines || len(log.Lines("omitted=7")) != 1 || len(notices) != ratelog.Lines+7 {
			t.Errorf("got %d lines, the sums %q and %d notices, want the limit, a sum of 7 and all notices", lines, log.Lines("omitted"), len(notices))
		}
	})
}

func TestKeyIsLoggedWholeUpTo255Bytes(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]string{
		"13":                     "key=13 ",
		strings.Repeat("k", 255): "key=" + strings.Repeat("k", 255) + " ",
		strings.Repeat("é", 128): "key=" + strings.Repeat("é", 127) + "… ",
		"two\nlines":             `key="two\nlines" `,
	} {
		var log testenv.Log
		_, _ = idem.Execute(t.Context(), key, timesOut, idem.On(memoryOperation(t, idem.AtMostOnce, idem.WithLogger(log.Logger()))))
		if len(log.Lines(want)) != 1 {
			t.Errorf("got the log %q, want %s", log.Lines(), want)
		}
	}
}

func TestOnlyALaterFailureOfAJobIsLoggedAsRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log testenv.Log
		o := newOutbox(t, stores.Memory(t), idem.WithLogger(log.Logger()))
		o.failWith(errBrokerDown)
		testenv.Must(t, o.publish(t.Context(), "13"))
		o.want(t)
		time.Sleep(time.Hour)
		testenv.Must(t, o.op.ResumeOnce(t.Context()))

		lines := log.Lines("key=13 fence=")
		if len(lines) != 2 || !strings.Contains(lines[0], "a job has failed") || !strings.Contains(lines[1], "repeated failure") {
			t.Errorf("got the log %q, want a first failure and a repeated one", log.Lines())
		}
	})
}

func TestJobWithAnUnknownOutcomeIsNotSaidToRunAgain(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	events := memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
		engine.FromContext(ctx).RefuseStep() // as a step does whose record may have expired
		return idem.ErrOutcomeUnknown
	})
	testenv.Must(t, errors.Join(err, publish(t.Context(), "13"), events.Drain(t.Context())))
	if len(log.Lines()) != 1 || len(log.Lines(unknownLine)) != 1 {
		t.Errorf("got the log %q, want only the unknown outcome", log.Lines())
	}
}

// verifier remembers what Verify has asked.
type verifier struct {
	driver.Driver

	asked driver.VerifyParams
}

func (v *verifier) Verify(_ context.Context, p driver.VerifyParams) (driver.VerifyResult, error) {
	v.asked = p
	return driver.VerifyResult{}, nil
}

func TestVerifyTellsTheStoreWhichGuaranteesHaveARetention(t *testing.T) {
	t.Parallel()
	store := &verifier{Driver: stores.Memory(t)}
	mails := stores.Operation(t, "mails", store, idem.AtMostOnce, idem.WithRetention(time.Hour))
	testenv.Must(t, mails.Verify(t.Context()))
	if got := store.asked.Expiring.String(); got != "AtMostOnce" {
		t.Errorf("with a retention: got %s, want AtMostOnce", got)
	}

	all, err := idem.NewRegistry(mails, stores.Operation(t, "wires", store, idem.AtMostOnce), stores.Operation(t, "events", store, idem.AtLeastOnce))
	testenv.Must(t, errors.Join(err, all.Verify(t.Context())))
	if got, want := fmt.Sprint(store.asked), "{AtLeastOnce, AtMostOnce AtLeastOnce none}"; got != want {
		t.Errorf("beside an operation without a retention: got %s, want %s", got, want)
	}
}
