package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/lostresponse"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestShowSaysWhatARetryReceivesAfterALostResponse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opts    []idem.OperationOption
		commits bool
		code    string
	}{
		"without Enlist":           {opts: []idem.OperationOption{idem.WithOwnTransaction()}, code: "outcome_unknown"},
		"without Enlist, as JSON":  {opts: []idem.OperationOption{idem.WithOwnTransaction(), idem.WithCodec(codec.JSON())}, code: "outcome_unknown"},
		"after an enlisted commit": {opts: []idem.OperationOption{idem.WithOwnTransaction()}, commits: true, code: "response_omitted"},
		"on an ordinary route":     {code: "response_omitted"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newEnlistingService(t)
			op, err := idem.New("payments", s.store, idem.AtLeastOnce, c.opts...)
			testenv.Must(t, err)
			retry := lostresponse.Send(t, op, func(r *http.Request) {
				if !c.commits {
					return
				}
				tx := s.store.DB().MustBegin()
				if err := errors.Join(testenv.ErrorOf(s.store.Enlist(r.Context(), tx)), tx.Commit()); err != nil {
					t.Error(err)
				}
			})

			text := s.command("show").stdout
			if !strings.Contains(text, c.code) || strings.Contains(text, "committed") != c.commits {
				t.Errorf("got\n%s\nwant %s, and a commit: %t", text, c.code, c.commits)
			}
			if status, body := retry(); status != http.StatusConflict || !strings.Contains(body, c.code) {
				t.Errorf("the retry received %d %s, want 409 %s", status, body, c.code)
			}
		})
	}
}

func TestShowDoesNotTakeAStoredResponseForALostOne(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusNoContent, http.StatusPaymentRequired} {
		s := newEnlistingService(t)
		protect, err := idemhttp.New(s.op, idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
		r.Header.Set("Idempotency-Key", lostresponse.Key)
		protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })).ServeHTTP(httptest.NewRecorder(), r)

		text := s.command("show").stdout
		if !strings.Contains(text, strconv.Itoa(status)) || strings.Contains(text, "response_omitted") || strings.Contains(text, "outcome_unknown") {
			t.Errorf("got\n%s\nwant a stored response with status %d", text, status)
		}
	}
}

// A key that ends by its commit mark is kept only for the operation's retention, after which a
// retry would pay again.
func TestLostResponseIsKeptAsLongAsItsHandlerAsked(t *testing.T) {
	t.Parallel()
	const month = 30 * 24 * time.Hour
	s := newEnlistingService(t)
	retry := lostresponse.Send(t, s.op, func(r *http.Request) {
		attempt, _ := idem.FromContext(r.Context())
		tx := s.store.DB().MustBegin()
		if err := errors.Join(attempt.Retain(month), testenv.ErrorOf(s.store.Enlist(r.Context(), tx)), tx.Commit()); err != nil {
			t.Error(err)
		}
	})
	if status, body := retry(); status != http.StatusConflict || !strings.Contains(body, "outcome_unknown") {
		t.Errorf("the retry received %d %s, want 409 outcome_unknown", status, body)
	}

	shown := parse[recordJSON](t, s.command("show", "--json"))
	if kept := time.Duration(shown.KeptSeconds) * time.Second; kept < month-24*time.Hour || !shown.Committed {
		t.Errorf("got %+v, want a commit that's kept for a month", shown)
	}
	if text := s.command("show").stdout; !strings.Contains(text, "the transaction committed, but") || !strings.Contains(text, "outcome_unknown") {
		t.Errorf("got\n%s\nwant the commit and what a retry receives", text)
	}
}

func TestOperatorSettlesALostResponseWhoseOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	for wantStatus, finding := range map[int][]string{
		http.StatusAccepted: {"resolve", "--http-status", "202"},
		http.StatusCreated:  {"resolve", "--not-run"},
	} {
		s := newEnlistingService(t)
		retry := lostresponse.Send(t, s.op, nil)
		if got := s.change(finding...); !strings.Contains(got.stderr, "outcome_unknown") || !strings.Contains(got.stderr, "add --replace") {
			t.Errorf("%v: got %+v, want what a retry receives and a hint about --replace", finding, got)
		}
		if got := s.change(append(finding, "--replace")...); got.status != exitDone {
			t.Errorf("%v: got %+v, want a change", finding, got)
		}
		if status, body := retry(); status != wantStatus {
			t.Errorf("%v: the retry received %d %s, want %d", finding, status, body, wantStatus)
		}
	}
}
