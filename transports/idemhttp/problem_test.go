package idemhttp

import (
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/refusals"
)

func describeProblem(serve http.HandlerFunc) string {
	w := httptest.NewRecorder()
	serve(w, httptest.NewRequest(http.MethodPost, "/pay", http.NoBody))
	var p Problem
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s, Retry-After %q, %q", w.Code, p.Code, w.Header().Get("Retry-After"), p.Title)
}

func TestEveryReasonHasItsRecordedResponse(t *testing.T) {
	t.Parallel()
	for file, isWebhook := range map[string]bool{"route.txt": false, "webhook.txt": true} {
		refusals.Check(t, "testdata/refusals/"+file, func(logger *slog.Logger, err error) string {
			c := config{logger: logger, isWebhook: isWebhook}
			return describeProblem(func(w http.ResponseWriter, r *http.Request) { c.writeCallError(w, r, "k", err) })
		})
	}
}

func TestEveryReasonOfANestedCallHasItsRecordedResponse(t *testing.T) {
	t.Parallel()
	refusals.Check(t, "testdata/refusals/nested.txt", func(logger *slog.Logger, err error) string {
		m := &middleware{logger: logger, next: HandlerFunc(func(http.ResponseWriter, *http.Request) error { return err })}
		return describeProblem(m.serveUnprotected)
	})
}

//nolint:paralleltest // WriteError logs with the default logger
func TestEveryReasonHasItsRecordedResponseFromWriteError(t *testing.T) {
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	refusals.Check(t, "testdata/refusals/writeerror.txt", func(logger *slog.Logger, err error) string {
		slog.SetDefault(logger)
		return describeProblem(func(w http.ResponseWriter, r *http.Request) { WriteError(w, r, err) })
	})
}

func TestPendingCallIsLoggedOnlyIfItsRunFailed(t *testing.T) {
	t.Parallel()
	var logged testenv.Log
	c := config{logger: logged.Logger()}
	for _, err := range []*idem.Error{
		{Reason: idem.ErrPending}, // as from ResultOf
		{Reason: idem.ErrPending, Err: &idem.Waiting{}},
		{Reason: idem.ErrPending, Detail: "no reply"},
	} {
		describeProblem(func(w http.ResponseWriter, r *http.Request) { c.writeCallError(w, r, "k", err) })
	}
	logged.WantLines(t, 1, "the request is pending")
	logged.WantLines(t, 1, "no reply")
}
