//go:build unix

package listings_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

//nolint:contextcheck // the grace period begins when ctx is done
func serve(ctx context.Context, server *http.Server, payments, events *idem.Operation) error {
	registry, err := idem.NewRegistry(nil, payments, events)
	if err != nil {
		return err
	}
	if err := registry.Verify(ctx); err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	failed := make(chan error, 2)
	go func() { failed <- registry.Resume(ctx) }()
	go func() { failed <- server.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	stop()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), registry.Drain(grace))
}

func TestGuidesServerFinishesARunningCallAfterASignal(t *testing.T) { //nolint:paralleltest // it signals the process
	wantListings(t, "operate.md", "shutdown_test.go", "func serve(")
	store := newAccount(t).store
	payments, err := idem.New("payments", store, idem.AtLeastOnce)
	testenv.Must(t, err)
	events, err := idem.New("events", store, idem.AtLeastOnce)
	testenv.Must(t, err)

	address, stopping := make(chan string, 1), make(chan struct{})
	runs := 0
	payDuringShutdown := func(context.Context, string) (string, error) {
		if runs++; runs > 1 {
			return "paid again", nil
		}
		err := syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-stopping
		return "paid", err
	}
	pay, err := idem.Wrap(payments, "charge", idem.KeyOf(strings.Clone), payDuringShutdown, idem.UntilDone())
	testenv.Must(t, err)
	server := &http.Server{
		Addr: "127.0.0.1:0", ReadHeaderTimeout: time.Minute,
		BaseContext: func(listener net.Listener) context.Context {
			address <- listener.Addr().String()
			return t.Context()
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := pay(r.Context(), "order-7"); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		}),
	}
	server.RegisterOnShutdown(func() { close(stopping) })
	served := make(chan error, 1)
	go func() { served <- serve(t.Context(), server, payments, events) }()

	var url string
	select {
	case listening := <-address:
		url = "http://" + listening
	case err := <-served:
		t.Fatalf("the server didn't start: %v", err)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, http.NoBody)
	testenv.Must(t, err)
	response, err := http.DefaultClient.Do(request)
	testenv.Must(t, err)
	testenv.Must(t, response.Body.Close())
	testenv.Must(t, <-served)

	result, err := pay(t.Context(), "order-7")
	if response.StatusCode != http.StatusOK || result != "paid" || err != nil {
		t.Errorf("got the status %d, and then %q, %v; want 200, and then the stored result", response.StatusCode, result, err)
	}
}
