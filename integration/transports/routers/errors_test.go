package routers_test

import (
	"bytes"
	"context"
	"errors"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

func post(h http.Handler) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
	r.Header.Set("Idempotency-Key", "k")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestNamedErrorIsRenderedAgainInAnotherProcess(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		store := stores.Memory(t)
		for _, result := range []error{statusError(http.StatusPaymentRequired), errors.New("the second process has run")} {
			var log testenv.Log
			op := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.Replayable[statusError]("status"))
			protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(log.Logger()))
			testenv.Must(t, err)

			got := post(adapters[name](protect, func(http.ResponseWriter, *http.Request) error { return result }))
			if got.Code != http.StatusPaymentRequired || got.Body.String() != "central" || len(log.Lines()) > 0 {
				t.Errorf("got %d %q and the log %q, want the central 402 and no log", got.Code, got.Body, log.Lines())
			}
			got = post(protect(http.NotFoundHandler()))
			if got.Code != http.StatusPaymentRequired && got.Code != http.StatusInternalServerError {
				t.Errorf("a process without the adapter replayed %d, want 402, or 500 if only the router knows the status", got.Code)
			}
		}
	})
}

// permanentStatusErrors stores a statusError without registering its type, so a replay can't restore
// it.
var permanentStatusErrors = []idem.OperationOption{idem.WithClassifier(func(err error) idem.FailureKind {
	if errors.As(err, new(statusError)) {
		return idem.KindDomain
	}
	return idem.KindUnknown
})}

func TestErrorThatCannotBeStoredIsReportedOnce(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	v := rules.Setup{Open: memory, Guarantee: idem.AtLeastOnce, Options: permanentStatusErrors, Build: through("idemfiber3", statusError(402))}.Serve(t, idemhttp.WithLogger(log.Logger()))
	v.Handler = func(http.ResponseWriter, *http.Request) {}
	v.Send(rules.Request{Key: "a"})
	v.Send(rules.Request{Key: "b"})
	if got := log.Lines("statusError", "idem.Replayable"); len(got) != 1 {
		t.Errorf("got the log %q, want one line that names the type and the remedy", log.Lines())
	}
}

func TestRenderedErrorCommitsIfTheOptionSaysSo(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		l := newLedger(t, 0, through(name, statusError(402)), idemhttp.WithRollback(func(status int) bool { return status >= 500 }))
		l.want(t, "k", 402, 1)
		l.want(t, "k", 402, 1)
	})
}

func TestErrorOfAHandlerWhoseTransactionConflictsIsNoSuccess(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		l := newLedger(t, 10, through(name, statusError(500)), idemhttp.WithOptionalKey())
		a := l.service.Send(rules.Request{})
		if a.Status < 500 || a.Header.Get("Retry-After") == "" || strings.Contains(a.Body, "}") && strings.Contains(a.Body, "central") {
			t.Errorf("got %+v, want one answer with a status of 500 or above and Retry-After", a)
		}
	})
}

func TestCORSInsideTheMiddlewareIsReported(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	v := rules.Setup{Open: memory, Guarantee: idem.AtLeastOnce}.Serve(t, idemhttp.WithLogger(log.Logger()))
	v.Handler = func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Access-Control-Allow-Origin", "*") }
	v.Send(rules.Request{Key: "k"})
	if got := log.Lines("add the CORS middleware before"); len(got) != 1 {
		t.Errorf("got the log %q, want one warning", log.Lines())
	}
}

// The server removes the temporary files of the form in the request that it has made.
func TestServerFindsTheFormThatAHandlerHasParsed(t *testing.T) {
	t.Parallel()
	protect, err := idemhttp.New(stores.Operation(t, "uploads", stores.Memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	parse := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { testenv.Must(t, r.ParseMultipartForm(1000)) })
	app := gin.New()
	app.POST("/payments", idemgin.Middleware(protect), gin.WrapH(parse))

	for name, h := range map[string]http.Handler{"net/http": protect(parse), "gin": app, "echo": through("idemecho4", nil)(protect, parse)} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		testenv.Must(t, errors.Join(form.WriteField("a", "1"), form.Close()))
		r := httptest.NewRequest(http.MethodPost, "/payments", &body)
		r.Header = http.Header{"Content-Type": {form.FormDataContentType()}, "Idempotency-Key": {name}}
		h.ServeHTTP(httptest.NewRecorder(), r)
		if r.MultipartForm == nil {
			t.Errorf("%s: got no form, want the one that the handler has parsed", name)
		}
	}
}

func TestHandlerThatDetachesItsContextIsReplayedAfterItsClientHasLeft(t *testing.T) {
	t.Parallel()
	protect, err := idemhttp.New(stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	client, leave := context.WithCancel(t.Context())
	app := gin.New()
	app.POST("/payments", idemgin.Middleware(protect), func(c *gin.Context) {
		c.Request = c.Request.WithContext(t.Context())
		leave()
		c.String(http.StatusCreated, "paid")
	})

	post(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { app.ServeHTTP(w, r.WithContext(client)) }))
	if got := post(app); got.Code != http.StatusCreated || got.Header().Get(idemhttp.DefaultReplayed) != "true" {
		t.Errorf("got %d %q, want the replay of the 201", got.Code, got.Body)
	}
}

func TestUndeclaredErrorOfALaterRunIsNotStored(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		protect, err := idemhttp.New(stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		results, runs := []error{context.DeadlineExceeded, statusError(http.StatusBadRequest), nil}, 0
		router := adapters[name](protect, func(w http.ResponseWriter, _ *http.Request) error {
			if runs++; results[runs-1] == nil {
				w.WriteHeader(http.StatusCreated)
			}
			return results[runs-1]
		})

		post(router)
		post(router)
		want := http.StatusCreated
		if name == "idemgin" { // this router writes the status inside the middleware, which declares it an answer
			want = http.StatusBadRequest
		}
		if got := post(router); got.Code != want {
			t.Errorf("the third request got %d after %d runs, want %d", got.Code, runs, want)
		}
	})
}
