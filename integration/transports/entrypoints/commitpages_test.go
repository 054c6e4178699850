package entrypoints_test

import (
	"context"
	"encoding/json"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// failAfterCommit sends a request whose handler fails after its commit. Any later call is that
// request's retry.
func failAfterCommit(t *testing.T, op *idem.Operation, book orderBook) *httptest.ResponseRecorder {
	t.Helper()
	return overRoute(plain)(t, op, protection(mustOf(t), op), func(ctx context.Context) error {
		return errors.Join(book.add(ctx, func(context.Context) error { return nil }), errTimeout)
	})
}

// visitConsole requests a page about the store's only key. If form isn't nil, it posts that form.
func visitConsole(t *testing.T, book orderBook, page string, form url.Values) (status int, text string) {
	t.Helper()
	pages, err := console.New(book.store, console.WithActions(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	record, listed := recordIn(t, book.store)
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
		form.Set("fence", strconv.FormatInt(record.Fence, 10))
		form.Set("status", string(listed))
		form.Set("why", "test")
	}

	address := "/" + page + "?" + url.Values{"scope": {record.Key.Scope}, "key": {record.Key.ID}}.Encode()
	r := httptest.NewRequestWithContext(t.Context(), method, address, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	w := httptest.NewRecorder()
	pages.ServeHTTP(w, r)
	return w.Code, html.UnescapeString(w.Body.String())
}

func TestConsoleExplainsACommitBeforeAndAfterARetry(t *testing.T) {
	t.Parallel()
	book := newOrderBook(t)
	op := newEnlistingProcess(t, book)
	for _, when := range []string{"before the retry", "after the retry"} {
		failAfterCommit(t, op, book)

		_, page := visitConsole(t, book, "record", nil)
		for text, want := range map[string]bool{
			"The transaction committed": true, "response_omitted": true, "Record the missing result": true,
			"The next call runs the function": false, "Duplicates receive the outcome": false, "Finished steps": false,
			"asking the bank": false, `value="not-run"`: false,
		} {
			if strings.Contains(page, text) != want {
				t.Errorf("%s: want %q on the page: %t", when, text, want)
			}
		}

		// A page that was loaded before the commit still offers this action.
		for _, confirmed := range []string{"", "yes"} {
			status, page := visitConsole(t, book, "change", url.Values{"action": {"not-run"}, "replace": {"yes"}, "confirmed": {confirmed}})
			if status != http.StatusConflict || !strings.Contains(page, "cannot be recorded as not run") {
				t.Errorf("%s: recording it as not run gave status %d, want a refusal", when, status)
			}
		}
	}

	visitConsole(t, book, "change", url.Values{"action": {"response"}, "code": {"201"}, "body": {"7"}, "replace": {"yes"}, "confirmed": {"yes"}})
	if w := failAfterCommit(t, op, book); w.Code != http.StatusCreated || w.Body.String() != "7" {
		t.Errorf("got %d %s, want the recorded response", w.Code, w.Body)
	}
}

func statusOfRequest(t *testing.T, op *idem.Operation) (status idemhttp.KeyStatus) {
	t.Helper()
	handler, err := idemhttp.StatusHandler(op, "POST /orders", idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, newRequest())
	testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &status))
	return status
}

func TestStatusHandlerPromisesNoResponseAfterACommitWithoutAResult(t *testing.T) {
	t.Parallel()
	book := newOrderBook(t)
	op := newEnlistingProcess(t, book)
	failAfterCommit(t, op, book)
	if got := statusOfRequest(t, op); got.Status != "none" || !strings.Contains(got.Advice, "use the same key") {
		t.Errorf("before the retry: got %+v, want none and the advice to keep the key", got)
	}
	failAfterCommit(t, op, book)
	if got := statusOfRequest(t, op); got.Status != "done" || !strings.Contains(got.Advice, "response was not stored") {
		t.Errorf("after the retry: got %+v, want done without a response", got)
	}
}

func TestStatusHandlerPromisesOnlyWhatWasStoredOfALargeResponse(t *testing.T) {
	t.Parallel()
	const small, large = 1 << 10, 1 << 20
	for advice, limit := range map[string]struct {
		result   int
		response int
	}{
		"to receive its response":      {result: large, response: large},
		"response body was not stored": {result: large, response: small},
		"response was not stored":      {result: small, response: large},
	} {
		op, err := idem.New("orders", stores.Memory(t), idem.AtLeastOnce, idem.WithMaxResultSize(limit.result), idem.WithLogger(quiet))
		testenv.Must(t, err)
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithMaxResponse(limit.response))
		testenv.Must(t, err)
		protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(make([]byte, 2*small))
		})).ServeHTTP(httptest.NewRecorder(), newRequest())

		if got := statusOfRequest(t, op); got.Status != "done" || !strings.Contains(got.Advice, advice) {
			t.Errorf("with the limits %+v: got %+v, want done and %q", limit, got, advice)
		}
	}
}

func TestWebhookDoesNotAcknowledgeAnOmittedResponseThatMayBeAFailure(t *testing.T) {
	t.Parallel()
	op, err := idem.New("events", stores.Memory(t), idem.AtMostOnce, idem.WithMaxResultSize(1<<10), idem.WithLogger(quiet))
	testenv.Must(t, err)
	protect, err := idemhttp.New(op, idemhttp.WithWebhook(idemhttp.KeyFromHeader("Idempotency-Key")))
	testenv.Must(t, err)
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, strings.Repeat("x", 2<<10), http.StatusInternalServerError)
	}))

	handler.ServeHTTP(httptest.NewRecorder(), newRequest())
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, newRequest())
	if seen, _ := describeResponse(t, w); seen != "409 response_omitted" {
		t.Errorf("got %s, want 409 response_omitted", seen)
	}
}
