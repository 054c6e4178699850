package idemhttp_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// pipeListener accepts the connections that are sent to it. Unlike a socket, it works with package
// synctest.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestHandlerFinishesAfterWriteTimeoutIfItsClientStopsReading(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "payments", memory(t), idem.AtLeastOnce, idem.WithWait(2*time.Minute))
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		var runs atomic.Int64
		pay := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			runs.Add(1)
			_, _ = io.WriteString(w, "first, ")
			_ = http.NewResponseController(w).Flush()
			_, _ = io.WriteString(w, "last")
		}))
		server, listener := &http.Server{Handler: pay, ReadHeaderTimeout: time.Minute, WriteTimeout: time.Minute}, make(pipeListener)
		go func() { _ = server.Serve(listener) }()
		defer server.Close()

		client, conn := net.Pipe()
		defer client.Close()
		listener <- conn
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/payments", http.NoBody)
		r.Header.Set("Idempotency-Key", "k")
		testenv.Must(t, r.Write(client))
		synctest.Wait() // the handler is blocked in Flush

		retry := httptest.NewRecorder()
		pay.ServeHTTP(retry, r)
		if retry.Body.String() != "first, last" || runs.Load() != 1 {
			t.Errorf("got %q after %d runs, want the whole response of the first run", retry.Body, runs.Load())
		}
	})
}
