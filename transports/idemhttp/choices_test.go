package idemhttp_test

import (
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestKeyFunctionRequiresADecisionAboutTheHeader(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", memory(t), idem.AtLeastOnce)
	inQuery, ignoreHeader := idemhttp.WithKey(idemhttp.KeyFromQuery("id")), idemhttp.WithHeaderNames("", idemhttp.DefaultReplayed)
	if _, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), inQuery); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("without WithHeaderNames, got %v, want ErrConfig", err)
	}
	if _, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), ignoreHeader); err == nil {
		t.Error("a route without any source of keys was accepted")
	}
	for _, decision := range []idemhttp.Option{headerFirst, ignoreHeader} {
		testenv.Must(t, testenv.ErrorOf(idemhttp.New(op, idemhttp.WithoutPrincipal(), decision, inQuery)))
	}
}

func TestWebhookIsRefusedIfItWouldForgetAnEventAfterADayByDefault(t *testing.T) {
	t.Parallel()
	byDefault := stores.Operation(t, "events", memory(t), idem.AtLeastOnce)
	ofRoute, err := byDefault.With(idem.WithRetention(time.Hour))
	testenv.Must(t, err)
	for name, c := range map[string]struct {
		op   *idem.Operation
		want error
	}{
		"the default":           {byDefault, idem.ErrConfig},
		"the route's retention": {ofRoute, nil},
		"AtMostOnce":            {stores.Operation(t, "events", memory(t), idem.AtMostOnce), nil},
		"a tombstone":           {stores.Operation(t, "events", memory(t), idem.AtLeastOnce, idem.WithTombstone(30*24*time.Hour)), nil},
	} {
		if _, err := idemhttp.New(c.op, idemhttp.WithWebhook(idemhttp.KeyFromJSON("id"))); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// postTwice returns the response to a request's duplicate.
func postTwice(t *testing.T, handler http.HandlerFunc, opts ...idemhttp.Option) (w *httptest.ResponseRecorder) {
	t.Helper()
	protect, err := idemhttp.New(stores.Operation(t, "orders", memory(t), idem.AtLeastOnce), opts...)
	testenv.Must(t, err)
	for range 2 {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", http.NoBody)
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		w = httptest.NewRecorder()
		protect(handler).ServeHTTP(w, r)
	}
	return w
}

func TestStaleCSRFTokenDoesNotUseUpTheKey(t *testing.T) {
	t.Parallel()
	status := 419
	w := postTwice(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		status = http.StatusCreated
	}, idemhttp.WithoutPrincipal())
	if w.Code != http.StatusCreated {
		t.Errorf("the retry got %d, want 201", w.Code)
	}
}

func TestUnlistedHeaderIsReplayedOnlyToItsPrincipalAndWithAnUneditedResponse(t *testing.T) {
	t.Parallel()
	asAnn := idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil })
	for name, c := range map[string]struct {
		opts []idemhttp.Option
		want string
	}{
		"a principal":      {[]idemhttp.Option{asAnn}, "sub-1"},
		"no principal":     {[]idemhttp.Option{idemhttp.WithoutPrincipal()}, ""},
		"WithRedact":       {[]idemhttp.Option{asAnn, idemhttp.WithRedact(func(*idemhttp.Response) {})}, ""},
		"WithBeforeReplay": {[]idemhttp.Option{asAnn, idemhttp.WithBeforeReplay(func(*idemhttp.Response, *http.Request) {})}, ""},
	} {
		leftOut := map[string]string{
			"X-Access-Token": "t", "X-Api-Key": "k", "X-Request-Id": "r", "X-RateLimit-Remaining": "9", "Set-Cookie": "a=1",
			"Keep-Alive": "timeout=5", "Proxy-Status": "cdn", "X-Binary": "\xff", "X-Huge": string(make([]byte, 33<<10)),
		}
		w := postTwice(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Subscription-Id", "sub-1")
			for header, value := range leftOut {
				w.Header().Set(header, value)
			}
			w.WriteHeader(http.StatusCreated)
		}, c.opts...)

		if got := w.Header().Get("X-Subscription-Id"); got != c.want || w.Header().Get(idemhttp.DefaultReplayed) != "true" {
			t.Errorf("%s: got %d with the ID %q, want a replay with %q", name, w.Code, got, c.want)
		}
		for header := range leftOut {
			if w.Header().Get(header) != "" {
				t.Errorf("%s: the replay has %s", name, header)
			}
		}
	}
}

func TestHeaderThatIsNamedLikeASecretOrATraceIsNotReplayed(t *testing.T) {
	t.Parallel()
	isReplayed := map[string]bool{
		"X-Auth": false, "X-Auth-Key": false, "X-Otp": false, "X-Passcode": false, "X-Passphrase": false, "X-Temp-Pwd": false,
		"X-Encryption-Key": false, "X-Signing-Key": false, "X-Cloud-Trace-Context": false, "Sentry-Trace": false, "Traceresponse": false,
		"X-Author": true, "X-Auth-Code": true, "X-Ach-Trace-Number": true, "X-Slot-Price": true,
	}
	w := postTwice(t, func(w http.ResponseWriter, _ *http.Request) {
		for name := range isReplayed {
			w.Header().Set(name, "1")
		}
		w.WriteHeader(http.StatusCreated)
	}, idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))

	for name, want := range isReplayed {
		if got := w.Header().Get(name) != ""; got != want {
			t.Errorf("%s is replayed: got %v, want %v", name, got, want)
		}
	}
}

// smallStore declares a limit for outcomes, as DynamoDB's driver does.
type smallStore struct{ driver.Driver }

func (s smallStore) Capabilities() driver.Capabilities {
	caps := s.Driver.Capabilities()
	caps.MaxOutcome, caps.Features = 4<<10, 0
	return caps
}

func TestUnlistedHeaderDoesNotMakeAResponseTooLargeToStore(t *testing.T) {
	t.Parallel()
	for name, op := range map[string]*idem.Operation{
		"WithMaxResultSize": stores.Operation(t, "orders", memory(t), idem.AtLeastOnce, idem.WithMaxResultSize(4<<10)),
		"the store's limit": stores.Operation(t, "orders", smallStore{memory(t)}, idem.AtLeastOnce),
	} {
		protect, err := idemhttp.New(op, idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
		testenv.Must(t, err)
		h := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Subscription-Id", "sub-1")
			w.Header().Set("Content-Security-Policy", strings.Repeat("x", 2<<10))
			w.WriteHeader(http.StatusCreated)
			_, _ = w.Write(make([]byte, 3<<10))
		}))

		for range 2 {
			r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil), httptest.NewRecorder()
			r.Header.Set(idemhttp.DefaultKeyHeader, "k")
			h.ServeHTTP(w, r)
			if id := w.Header().Get("X-Subscription-Id"); w.Code != http.StatusCreated || id != "sub-1" {
				t.Errorf("%s: got %d with the ID %q, want 201 with sub-1", name, w.Code, id)
			}
		}
	}
}

func TestUnlistedHeadersShareTheirRoom(t *testing.T) {
	t.Parallel()
	w := postTwice(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-First", strings.Repeat("x", 20<<10))
		w.Header().Set("X-Second", strings.Repeat("x", 20<<10))
		w.WriteHeader(http.StatusCreated)
	}, idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
	if got := len(w.Header().Get("X-First") + w.Header().Get("X-Second")); got != 20<<10 {
		t.Errorf("the replay has %d bytes of these headers, want only one of them", got)
	}
}

func TestWithAllHeadersStoresEverythingButTheKeyAndWhatBelongsToOneCaller(t *testing.T) {
	t.Parallel()
	var stored http.Header
	postTwice(t, func(w http.ResponseWriter, _ *http.Request) {
		for _, name := range []string{"X-Access-Token", "Set-Cookie", "Date", idemhttp.DefaultKeyHeader} {
			w.Header().Set(name, "1")
		}
		w.WriteHeader(http.StatusCreated)
	}, idemhttp.WithoutPrincipal(), idemhttp.WithAllHeaders(), idemhttp.WithRedact(func(res *idemhttp.Response) { stored = res.Header }))
	if len(stored) != 1 || stored.Get("X-Access-Token") != "1" {
		t.Errorf("got %v, want only X-Access-Token", stored)
	}
}

func TestStoredStatusThatCannotBeSentIsUnreadable(t *testing.T) {
	t.Parallel()
	h := behind(t, inMemory(t), numbering(), idemhttp.WithRedact(func(res *idemhttp.Response) { res.Status = 2011 }))
	sentTo("/pay").expect(t, h, "run 1")
	sentTo("/pay").expect(t, h, "response_unreadable")
}

func TestPrincipalsReplayHasItsOwnKeyAndOneSpellingOfAListedHeader(t *testing.T) {
	t.Parallel()
	w := postTwice(t, func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), http.Header{"ETag": {"v1"}, idemhttp.DefaultKeyHeader: {"other"}})
		w.WriteHeader(http.StatusCreated)
	}, idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
	want := http.Header{"Etag": {"v1"}, idemhttp.DefaultKeyHeader: {"k"}, idemhttp.DefaultReplayed: {"true"}}
	if !maps.EqualFunc(w.Header(), want, slices.Equal) {
		t.Errorf("got %v, want %v", w.Header(), want)
	}
}
