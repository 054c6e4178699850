// Package lostresponse gives the tests of the operators' tools a key whose HTTP response was lost.
package lostresponse

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// Key is the request's idempotency key.
const Key = "pay-42"

// Send sends a request whose handler hijacks the connection and then calls work, unless that's nil.
// The returned function retries the request. If the handler runs again, it responds with 201.
func Send(t *testing.T, op *idem.Operation, work func(*http.Request)) (retry func() (status int, body string)) {
	t.Helper()
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	var ran atomic.Bool
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if ran.Swap(true) {
			w.WriteHeader(http.StatusCreated)
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
		if work != nil {
			work(r)
		}
	}))

	firstEnded := make(chan struct{})
	endFirst := sync.OnceFunc(func() { close(firstEnded) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer endFirst()
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	post := func() (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/payments", http.NoBody)
		testenv.Must(t, err)
		r.Header.Set("Idempotency-Key", Key)
		res, err := server.Client().Do(r)
		testenv.Must(t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		testenv.Must(t, err)
		return res.StatusCode, string(body)
	}
	post()
	<-firstEnded
	return post
}
