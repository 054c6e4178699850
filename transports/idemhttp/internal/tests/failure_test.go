package tests_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

// onEach runs a test on each store that supports the guarantee.
func onEach(t *testing.T, g idem.Guarantee, test func(t *testing.T, s rules.Setup)) {
	t.Helper()
	for _, st := range allstores.Usual {
		if !slices.Contains(allstores.Guarantees(st), g) {
			continue
		}
		t.Run(string(st), func(t *testing.T) {
			t.Parallel()
			test(t, rules.Setup{Open: opener(st), Guarantee: g})
		})
	}
}

// failing returns a handler that fails with err the first time, and then succeeds.
func failing(v *rules.Service, err error) http.HandlerFunc {
	return idemhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
		if v.Runs.Load() == 1 {
			return err
		}
		_, _ = io.WriteString(w, "paid")
		return nil
	}).ServeHTTP
}

var errDeclined = idem.Permanent(errors.New("declined"))

func TestPolicyHoldKeepsTheKeyAfterAFailure(t *testing.T) {
	t.Parallel()
	onEach(t, idem.AtLeastOnce, func(t *testing.T, s rules.Setup) {
		t.Helper()
		s.Options = []idem.OperationOption{idem.WithFailurePolicy(idem.PolicyHold)}
		for name, handler := range map[string]http.HandlerFunc{
			"a status of 500":           func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
			"a returned timeout":        idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return context.DeadlineExceeded }).ServeHTTP,
			"a returned domain failure": idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errDeclined }).ServeHTTP,
			"a panic":                   func(http.ResponseWriter, *http.Request) { panic("bug") },
		} {
			t.Run(name, func(t *testing.T) {
				v := s.Serve(t)
				v.Handler = handler
				if a := v.Send(rules.Request{Key: "k"}); a.Status != http.StatusInternalServerError {
					t.Errorf("first request: got %+v, want status 500", a)
				}
				a := v.Send(rules.Request{Key: "k"})
				a.WantProblem(t, http.StatusConflict, "outcome_unknown")
				if v.Runs.Load() != 1 || a.Header.Get("Retry-After") != "" {
					t.Errorf("got %+v after %d runs, want one run and no Retry-After", a, v.Runs.Load())
				}
			})
		}
	})
}

func TestTimeoutIsNotRenderedAsAnAnswer(t *testing.T) {
	t.Parallel()
	declined := func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusPaymentRequired) }
	onEach(t, idem.AtLeastOnce, func(t *testing.T, s rules.Setup) {
		t.Helper()
		v := s.Serve(t, idemhttp.WithFailureRenderer(declined))
		v.Handler = failing(v, context.DeadlineExceeded)
		v.Send(rules.Request{Key: "k"}).WantProblem(t, http.StatusInternalServerError, "failed")
		if a := v.Send(rules.Request{Key: "k"}); a.Body != "paid" {
			t.Errorf("got %+v, want the response of a second run", a)
		}
	})
}

func TestReturnedDomainFailureIsReplayed(t *testing.T) {
	t.Parallel()
	for _, g := range allstores.Guarantees(stores.InMemory) {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			onEach(t, g, func(t *testing.T, s rules.Setup) {
				t.Helper()
				v := s.Serve(t)
				v.Handler = failing(v, errDeclined)
				for _, replayed := range []string{"", "true"} {
					a := v.Send(rules.Request{Key: "k"})
					a.WantProblem(t, http.StatusInternalServerError, "failed")
					if v.Runs.Load() != 1 || a.Header.Get("Idempotency-Replayed") != replayed {
						t.Errorf("got %+v after %d runs, want one run and Idempotency-Replayed: %q", a, v.Runs.Load(), replayed)
					}
				}
			})
		})
	}
}

func TestOutcomeIsUnknownAfterATimeoutUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	onEach(t, idem.AtMostOnce, func(t *testing.T, s rules.Setup) {
		t.Helper()
		v := s.Serve(t)
		v.Handler = failing(v, context.DeadlineExceeded)
		v.Send(rules.Request{Key: "k"}).WantProblem(t, http.StatusInternalServerError, "outcome_unknown")
		v.Send(rules.Request{Key: "k"}).WantProblem(t, http.StatusConflict, "outcome_unknown")
	})
}

func TestFailureOfANestedCallInProgressIsNotStored(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]idemhttp.Option{
		"without a renderer": nil,
		"with a renderer": {idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) {
			w.WriteHeader(http.StatusPaymentRequired)
		})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEach(t, idem.AtLeastOnce, func(t *testing.T, s rules.Setup) {
				t.Helper()
				v := s.Serve(t, opts...)
				charge := func(ctx context.Context, fn func(context.Context) error) error {
					return idem.Do(ctx, "charge-1", fn, idem.On(v.Op))
				}
				v.Handler = idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
					return charge(r.Context(), func(context.Context) error { return nil })
				}).ServeHTTP
				testenv.Must(t, charge(t.Context(), func(context.Context) error {
					a := v.Send(rules.Request{Key: "k"})
					a.WantProblem(t, http.StatusConflict, "in_progress")
					if a.Header.Get("Retry-After") == "" {
						t.Errorf("got %+v, want a Retry-After", a)
					}
					return nil
				}))
				if a := v.Send(rules.Request{Key: "k"}); a.Status != http.StatusOK || v.Runs.Load() != 2 {
					t.Errorf("got %+v after %d runs, want the response of the second run", a, v.Runs.Load())
				}
			})
		})
	}
}

func TestReturnedFailureRollsTheTransactionBack(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.SQLite)
	db.MustExec("CREATE TABLE debits (cents INT)")
	v := rules.Setup{Open: func(*testing.T) driver.Driver { return store }, Guarantee: idem.ExactlyOnce}.Serve(t,
		idemhttp.WithRollback(func(status int) bool { return status >= http.StatusInternalServerError }),
		idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusPaymentRequired) }))
	v.Handler = idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		tx, _ := idemsql.Tx(r.Context())
		tx.MustExec("INSERT INTO debits (cents) VALUES (500)")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, "debited")
		return errDeclined
	}).ServeHTTP
	a := v.Send(rules.Request{Key: "k"})
	var debits int
	testenv.Must(t, db.Get(&debits, "SELECT count(*) FROM debits"))
	if a.Status != http.StatusPaymentRequired || a.Body != "" || debits != 0 {
		t.Errorf("got %+v with %d debits, want status 402 and no debit", a, debits)
	}
}

func TestAnswerToAFailureSaysWhatARetryFinds(t *testing.T) {
	t.Parallel()
	noEffect := func(ctx context.Context) error {
		run, _ := idem.FromContext(ctx)
		return errors.Join(run.NoEffect(), context.DeadlineExceeded)
	}
	timeout := func(context.Context) error { return context.DeadlineExceeded }
	misuse := func(ctx context.Context) error { return idem.Do(ctx, "k", nil) }

	for name, c := range map[string]struct {
		guarantee        idem.Guarantee
		key              string
		fail             func(context.Context) error
		code, retryAfter string
	}{
		"no effect under AtMostOnce":   {idem.AtMostOnce, "k", noEffect, "failed", "1"},
		"ErrConfig":                    {idem.AtLeastOnce, "k", misuse, "failed", ""},
		"ErrConfig under AtMostOnce":   {idem.AtMostOnce, "k", misuse, "outcome_unknown", ""},
		"no key":                       {idem.AtMostOnce, "", timeout, "failed", ""},
		"no key, but in a transaction": {idem.ExactlyOnce, "", timeout, "failed", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			v := rules.Setup{Open: opener(testenv.SQLite), Guarantee: c.guarantee}.Serve(t, idemhttp.WithOptionalKey(), idemhttp.WithLogger(log.Logger()))
			v.Handler = idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error { return c.fail(r.Context()) }).ServeHTTP

			got := v.Send(rules.Request{Key: c.key})
			got.WantProblem(t, http.StatusInternalServerError, c.code)
			if got.Header.Get("Retry-After") != c.retryAfter {
				t.Errorf("got Retry-After %q, want %q", got.Header.Get("Retry-After"), c.retryAfter)
			}

			want := "idemhttp: the request failed"
			if c.code == "outcome_unknown" {
				want = "idemhttp: handler failed but may have taken effect"
			}
			if lines := log.Lines("level=ERROR"); len(lines) != 1 || !strings.Contains(lines[0], want) {
				t.Errorf("got the log lines %q, want one that says %q", lines, want)
			}
		})
	}
}
