package idemtest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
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

	c, err := newConfig(build, []Option{WithFailureStatus(http.StatusPaymentRequired)})
	testenv.Must(t, err)
	if report := c.runSchedule(t, faultSchedule{}).failureReport(); !strings.Contains(report, "use WithFailureError") {
		t.Errorf("got the report\n%s", report)
	}
}
