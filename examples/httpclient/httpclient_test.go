package httpclient

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestClientResendsNoRequestThatTheBankMayHavePaid(t *testing.T) {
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
	client := New()
	client.Transport.(*http.Transport).TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	client.Transport.(*http.Transport).TLSClientConfig.NextProtos = nil

	for range 2 {
		if res, err := client.Get(server.URL); err == nil { // net/http resends a GET most readily
			_ = res.Body.Close()
		}
	}
	if transfers.Load() != 2 {
		t.Errorf("two payouts made %d transfers", transfers.Load())
	}
}

// Send would mark that 429 as not accepted, although the transfer before it was paid.
func TestClientDoesNotTakeARedirectsRefusalForTheTransfers(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.Redirect(w, r, "/transfers/7", http.StatusSeeOther)
			return
		}
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer server.Close()

	res, err := New().Post(server.URL+"/transfers", "application/json", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	if res.StatusCode != http.StatusSeeOther {
		t.Errorf("a paid transfer received the status %d", res.StatusCode)
	}
}

func TestClientClosesAConnectionWhoseHandshakeStalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		var isClosed atomic.Bool
		go func() {
			_, _ = io.Copy(io.Discard, theirs)
			isClosed.Store(true)
		}()
		client := New()
		transport := client.Transport.(*http.Transport)
		transport.Proxy = nil
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return ours, nil }

		if err := post(t.Context(), client, "https://127.0.0.1", time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		time.Sleep(time.Minute)
		if !isClosed.Load() {
			t.Error("the connection is open a minute after its request timed out")
		}
	})
}

func post(ctx context.Context, client *http.Client, url string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, http.NoBody)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}
