package tests_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// shop is a server with a protected route and its status handler. The principal is the user.
type shop struct {
	t   *testing.T
	url string
	pay http.HandlerFunc
}

func openShop(t *testing.T, st testenv.Name, g idem.Guarantee, opts ...idemhttp.Option) *shop {
	t.Helper()
	op := stores.Operation(t, "payments", allstores.Open(t, st), g)
	opts = append(opts, idemhttp.WithLogger(quiet), idemhttp.WithPrincipal(func(r *http.Request) (string, error) {
		user, _, ok := r.BasicAuth()
		if !ok {
			return "", errors.New("who is it?")
		}
		return user, nil
	}))
	protect, err := idemhttp.New(op, opts...)
	testenv.Must(t, err)
	status, err := idemhttp.StatusHandler(op, "POST /orders/{id}/pay", opts...)
	testenv.Must(t, err)
	s := &shop{t: t, pay: func(http.ResponseWriter, *http.Request) {}}
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}/pay", protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.pay(w, r) })))
	mux.Handle("GET /orders/{id}/pay/status", status)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *shop) send(method, path, user, key string) (code int, body string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(""))
	testenv.Must(s.t, err)
	r.Header.Set("Idempotency-Key", key)
	if user != "" {
		r.SetBasicAuth(user, "")
	}
	res, err := http.DefaultClient.Do(r)
	testenv.Must(s.t, err)
	defer func() { _ = res.Body.Close() }()
	all, err := io.ReadAll(res.Body)
	testenv.Must(s.t, err)
	return res.StatusCode, string(all)
}

func (s *shop) wants(user, order, want string) {
	s.t.Helper()
	code, body := s.send(http.MethodGet, "/orders/"+order+"/pay/status", user, "k")
	var got idemhttp.KeyStatus
	if err := json.Unmarshal([]byte(body), &got); err != nil || code != http.StatusOK || got.Status != want || got.Advice == "" {
		s.t.Errorf("%s asks about order %s: got %d %s, want the status %s", user, order, code, body, want)
	}
}

func TestStatusHandlerTellsWhatBecameOfARequest(t *testing.T) {
	t.Parallel()
	for _, st := range allstores.Usual {
		for _, g := range allstores.Guarantees(st) {
			for name, opts := range map[string][]idemhttp.Option{"path": nil, "equal paths": {idemhttp.WithEqualPaths("/pay/{id}", "/orders/{id}/pay")}} {
				t.Run(string(st)+"/"+g.String()+"/"+name, func(t *testing.T) {
					t.Parallel()
					s := openShop(t, st, g, opts...)
					s.wants("ann", "7%20b", "none")
					s.pay = func(w http.ResponseWriter, _ *http.Request) {
						if g == idem.ExactlyOnce { // the record is not visible before the transaction is committed
							s.wants("ann", "7%20b", "none")
						} else {
							s.wants("ann", "7%20b", "running")
						}
						w.WriteHeader(http.StatusCreated)
					}
					if code, body := s.send(http.MethodPost, "/orders/7%20b/pay", "ann", "k"); code != http.StatusCreated {
						t.Fatalf("the payment got %d %s, want status 201", code, body)
					}
					s.wants("ann", "7%20b", "done")
					s.wants("ann", "8", "none")
					s.wants("bob", "7%20b", "none")
					if code, _ := s.send(http.MethodGet, "/orders/7%20b/pay/status", "", "k"); code != http.StatusForbidden {
						t.Errorf("without a principal: got status %d, want 403", code)
					}
				})
			}
		}
	}
}

func TestStatusHandlerTellsThatTheOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	s := openShop(t, stores.InMemory, idem.AtMostOnce)
	s.pay = func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/orders/7/pay", http.NoBody)
	testenv.Must(t, err)
	r.Header.Set("Idempotency-Key", "k")
	r.SetBasicAuth("ann", "")
	if res, err := http.DefaultClient.Do(r); err == nil {
		_ = res.Body.Close()
		t.Fatal("the client got a response, although its handler did not answer:", res.Status)
	}
	s.wants("ann", "7", "unknown")
}
