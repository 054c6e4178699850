package main

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestHTTPClientResendsNoRequestThatTheBankMayHavePaid(t *testing.T) {
	t.Parallel()
	var transfers atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 1 {
			t.Errorf("the client used %s, over which a proxy can make it resend a request", r.Proto)
		}
		if transfers.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	client := newHTTPClient()
	client.Transport.(*http.Transport).TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	client.Transport.(*http.Transport).TLSClientConfig.NextProtos = nil

	for range 2 {
		if res, err := client.Get(server.URL); err == nil { // net/http resends a GET most readily
			testenv.Must(t, res.Body.Close())
		}
	}
	if transfers.Load() != 2 {
		t.Errorf("two payouts made %d transfers", transfers.Load())
	}
}

// Send would mark that 429 as not accepted, although the transfer before it was paid.
func TestHTTPClientDoesNotTakeARedirectsRefusalForTheTransfers(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.Redirect(w, r, "/transfers/7", http.StatusSeeOther)
			return
		}
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer server.Close()

	res, err := newHTTPClient().Post(server.URL+"/transfers", "application/json", http.NoBody)
	testenv.Must(t, err)
	testenv.Must(t, res.Body.Close())
	if res.StatusCode != http.StatusSeeOther {
		t.Errorf("a paid transfer received the status %d", res.StatusCode)
	}
}
