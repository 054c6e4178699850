package idemtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemqueue"
)

var errLowBalance = errors.New("the balance is too low")

// paymentWith returns a function that charges after a first step. If declinesFirst is set, only the
// provider's first request is declined, as when the customer tops up their account.
func paymentWith(p *Process, option idem.WrapOption, declinesFirst bool) func(context.Context) (string, error) {
	ask, charge := p.Effect("ask", MayRepeat(), MayRemain()), p.Effect("charge", Keyed())
	op := quietOperation(p, "payments", idem.AtLeastOnce, idem.ReplayableSentinel("balance", errLowBalance))
	p.Resume(op)
	pay, err := idem.Wrap(op, "pay", orderKey, func(ctx context.Context, _ string) (string, error) {
		if _, err := idem.Step(ctx, "begin", func(context.Context) (bool, error) { return true, nil }); err != nil {
			return "", err
		}
		request, err := ask.Do(ctx, "")
		switch {
		case err != nil:
			return "", err
		case declinesFirst && request == "ask-1":
			return "", errLowBalance
		}
		return step(ctx, charge)
	}, option)
	p.Must(err)
	return func(ctx context.Context) (string, error) { return pay(ctx, "order-7") }
}

// serveWithRecovery responds with 402 to a decline, 500 to a panic, and otherStatus to other errors.
func serveWithRecovery(pay func(context.Context) (string, error), otherStatus int) Call {
	return HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		switch _, err := pay(r.Context()); {
		case errors.Is(err, errLowBalance):
			w.WriteHeader(http.StatusPaymentRequired)
		case err != nil:
			w.WriteHeader(otherStatus)
		}
	}), httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", http.NoBody))
}

func TestScheduleFailsIfACallerIsToldOfAFailureThatIsPaid(t *testing.T) {
	t.Parallel()
	statuses := WithFailureStatus(http.StatusPaymentRequired, http.StatusInternalServerError)
	for name, tc := range map[string]struct {
		fault       faultInjection
		declines    bool
		otherStatus int
	}{
		"panic":                     {faultInjection{Panic, "after ask"}, false, http.StatusServiceUnavailable},
		"decline that isn't stored": {faultInjection{Outage, "during the record"}, true, http.StatusServiceUnavailable},
		"timeout":                   {faultInjection{Timeout, "after charge"}, false, http.StatusInternalServerError},
		"early duplicate":           {faultInjection{Duplicate, "before charge"}, false, http.StatusInternalServerError},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			opts := []Option{statuses}
			if tc.declines {
				opts = append(opts, WantFailure())
			}
			c, err := newConfig(func(p *Process) Call {
				return serveWithRecovery(paymentWith(p, idem.Resumable(), tc.declines), tc.otherStatus)
			}, opts)
			testenv.Must(t, err)

			report := c.runSchedule(t, faultSchedule{first: tc.fault}).failureReport()
			if !strings.HasPrefix(report, "a caller was told of a failure") || !strings.Contains(report, "but charge happened") {
				t.Errorf("got the report\n%s", report)
			}
		})
	}
}

func TestScheduleFailsIfAnErrorThatCountsAsAFailureIsPaid(t *testing.T) {
	t.Parallel()
	c, err := newConfig(func(p *Process) Call { return Func(paymentWith(p, idem.UntilDone(), false)) },
		[]Option{WithFailureError(func(error) bool { return true })})
	testenv.Must(t, err)

	if report := c.runSchedule(t, faultSchedule{first: faultInjection{Outage, "before charge"}}).failureReport(); !strings.Contains(report, "but charge happened") {
		t.Errorf("got the report\n%s", report)
	}
}

func TestCallerOfUntilDoneIsNeverToldOfAFailureThatIsPaid(t *testing.T) {
	t.Parallel()
	for declines, opts := range map[bool][]Option{false: nil, true: {WantFailure()}} {
		t.Run(fmt.Sprint("declines ", declines), func(t *testing.T) {
			t.Parallel()
			Explore(t, func(p *Process) Call {
				return serveWithRecovery(paymentWith(p, idem.UntilDone(), declines), http.StatusServiceUnavailable)
			}, append(opts, WithFailureStatus(http.StatusPaymentRequired, http.StatusInternalServerError))...)
		})
	}
}

func TestPanicWithoutRecoveryBreaksTheConnection(t *testing.T) {
	t.Parallel()
	c, err := newConfig(func(p *Process) Call { return Func(paymentWith(p, idem.Resumable(), false)) },
		[]Option{WithFailureError(func(err error) bool { return errors.Is(err, errLowBalance) })})
	testenv.Must(t, err)

	w := c.runSchedule(t, faultSchedule{first: faultInjection{Panic, "after charge"}})
	if timeline := strings.Join(w.timeline, "\n"); w.failureReport() != "" || !strings.Contains(timeline, "a broken connection") {
		t.Errorf("got the timeline\n%s\nand the report\n%s", timeline, w.failureReport())
	}
}

func TestFailureOptionThatCannotMatchIsRejected(t *testing.T) {
	t.Parallel()
	build := func(p *Process) Call { return Func(paymentWith(p, idem.UntilDone(), false)) }
	for _, invalid := range []Option{WithFailureStatus(), WithFailureStatus(http.StatusOK), WithFailureError(nil)} {
		testenv.WantMessage(t, testenv.ErrorOf(newConfig(build, []Option{invalid})), "WithFailure")
	}

	for _, row := range []struct {
		build  func(*Process) Call
		option Option
		want   string
	}{
		{build, WithFailureStatus(http.StatusPaymentRequired), "use WithFailureError"},
		{func(*Process) Call { return serveWithRecovery(nil, 0) }, everyErrorIsAFailure, "use WithFailureStatus"},
		{func(*Process) Call {
			return Message(func(context.Context, int) idemqueue.Decision { return idemqueue.Decision{} }, 0)
		}, everyErrorIsAFailure, "works only with idemtest.Func or Do"},
	} {
		if report := playSchedule(t, row.build, faultSchedule{}, row.option).failureReport(); !strings.Contains(report, row.want) {
			t.Errorf("got the report\n%s\nwant %q", report, row.want)
		}
	}
}

var (
	everyErrorIsAFailure = WithFailureError(func(error) bool { return true })
	declineIsAFailure    = WithFailureError(func(err error) bool { return errors.Is(err, errLowBalance) })
)

func playSchedule(t *testing.T, build func(*Process) Call, s faultSchedule, opts ...Option) *world {
	t.Helper()
	c, err := newConfig(build, opts)
	testenv.Must(t, err)
	return c.runSchedule(t, s)
}

func TestSuccessOrAnErrorThatIsNoFailureMayBePaid(t *testing.T) {
	t.Parallel()
	build := func(p *Process) Call { return Func(paymentWith(p, idem.UntilDone(), false)) }
	for _, w := range []*world{
		playSchedule(t, build, faultSchedule{}, everyErrorIsAFailure),
		playSchedule(t, build, faultSchedule{first: faultInjection{Outage, "before charge"}}, declineIsAFailure),
	} {
		if report := w.failureReport(); report != "" || w.countOccurrences("charge") != 1 {
			t.Errorf("got %d charges and the report\n%s", w.countOccurrences("charge"), report)
		}
	}
}

func TestClientDoesNotRetryAfterAnErrorThatCountsAsAFailure(t *testing.T) {
	t.Parallel()
	calls := 0
	playSchedule(t, func(*Process) Call {
		return Do(func(context.Context) error { calls++; return errLowBalance })
	}, faultSchedule{first: faultInjection{Outage, "before charge"}}, declineIsAFailure)
	if calls != 2 {
		t.Errorf("got %d calls, want the first one and the final duplicate", calls)
	}
}

func TestFailureCountsOnlyAgainstEffectsThatNeedNoRetry(t *testing.T) {
	t.Parallel()
	const (
		pays         = http.StatusOK
		refuses      = http.StatusBadRequest
		fails        = http.StatusInternalServerError
		paysAndFails = http.StatusBadGateway
		isBusy       = http.StatusServiceUnavailable
	)
	for name, row := range map[string]struct {
		responses  []int
		wantReport bool
	}{
		"before the payment":            {[]int{fails, pays, pays}, false},
		"to a retry before the payment": {[]int{isBusy, fails, pays, pays}, false},
		"to the final duplicate":        {[]int{refuses, paysAndFails}, true},
	} {
		w := playSchedule(t, func(p *Process) Call {
			charge, op := p.Effect("charge", Keyed()), quietOperation(p, "payments", idem.AtLeastOnce)
			return HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				status := row.responses[0]
				if row.responses = row.responses[1:]; status == pays || status == paysAndFails {
					p.Must(testenv.ErrorOf(idem.Execute(r.Context(), "order-7", func(ctx context.Context) (string, error) { return step(ctx, charge) }, idem.On(op))))
				}
				w.WriteHeader(status)
			}), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody))
		}, faultSchedule{first: faultInjection{Outage, "before the refund"}}, WithFailureStatus(fails, paysAndFails))

		if report := w.failureReport(); strings.Contains(report, "a caller was told of a failure") != row.wantReport {
			t.Errorf("%s: got the report\n%s", name, report)
		}
		if timeline := strings.Join(w.timeline, "\n"); strings.Contains(timeline, "Resume") {
			t.Errorf("%s: got Resume in a service that has none:\n%s", name, timeline)
		}
	}
}

func TestPanicsAndUnstoredOutcomesAreInjectedOnlyWhereTheOptionsAskForThem(t *testing.T) {
	t.Parallel()
	panics, outage := faultInjection{Panic, "after ask"}, faultInjection{Outage, "during the record"}
	for name, row := range map[string]struct {
		fault faultInjection
		opts  []Option
		want  bool
	}{
		"a panic":                       {panics, []Option{declineIsAFailure}, true},
		"a panic without the option":    {panics, nil, false},
		"an outage":                     {outage, []Option{declineIsAFailure, WantFailure()}, true},
		"an outage without the option":  {outage, []Option{WantFailure()}, false},
		"an outage without WantFailure": {outage, []Option{declineIsAFailure}, false},
		"no fault":                      {faultInjection{}, []Option{declineIsAFailure, WantFailure()}, false},
	} {
		var errs []error
		playSchedule(t, func(p *Process) Call {
			pay := paymentWith(p, idem.UntilDone(), true)
			return Do(func(ctx context.Context) error {
				errs = append(errs, testenv.ErrorOf(pay(ctx)))
				return errs[len(errs)-1]
			})
		}, faultSchedule{first: row.fault}, row.opts...)

		if errors.Is(errs[0], idem.ErrPending) != row.want {
			t.Errorf("%s: the first caller got %v, want a pending call: %t", name, errs[0], row.want)
		}
	}
}

func TestResponseOmitsWhatDiffersFromRunToRun(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]*idem.Error{
		"an error: " + idem.ErrPending.Error() + ": EOF": {Reason: idem.ErrPending, Detail: io.EOF.Error(), RetryAfter: 1, Key: "k"},
		"an error: " + idem.ErrInProgress.Error():        {Reason: idem.ErrInProgress, Detail: "since noon", Owner: "process 7"},
	} {
		if got := responseForError(err); got.text != want || got.status != statusRetry {
			t.Errorf("got %+v, want a retry after %q", got, want)
		}
	}
}

func TestOutcomeCanBeKeptFromTheStoreOnlyUnderALease(t *testing.T) {
	t.Parallel()
	c, err := newConfig(func(*Process) Call { return Call{} }, []Option{declineIsAFailure, WantFailure()})
	testenv.Must(t, err)
	key := driver.Key{Scope: "payments", ID: "order-7"}
	for name, row := range map[string]struct{ holdsLease, isLastError, want bool }{
		"a call's outcome":   {holdsLease: true, want: true},
		"a job's last error": {holdsLease: true, isLastError: true},
		"no lease":           {},
	} {
		w := c.newWorld(nil, faultSchedule{})
		p := &Process{world: w, pointCounts: map[string]int{}, scheduledInjections: []faultInjection{{Outage, "during the record"}}}
		w.jobLastErrorKeys[key] = row.isLastError
		if row.holdsLease {
			w.owners[key] = keyOwner{process: p}
		}
		if got := p.cannotStoreOutcome(key); got != row.want {
			t.Errorf("%s: got an outage: %t, want %t", name, got, row.want)
		}
	}
}
