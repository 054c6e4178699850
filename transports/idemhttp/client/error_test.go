package idemclient_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

// timingOut is a transport whose requests all time out.
type timingOut struct{ keys []string }

func (b *timingOut) RoundTrip(r *http.Request) (*http.Response, error) {
	b.keys = append(b.keys, r.Header.Get(idemclient.DefaultKeyHeader))
	return nil, os.ErrDeadlineExceeded
}

func TestErrorHasTheGeneratedKeyForTheCallersOwnRetry(t *testing.T) {
	t.Parallel()
	base := new(timingOut)
	transport, err := idemclient.NewTransport(base, idemclient.WithMaxTries(1))
	testenv.Must(t, err)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+testenv.Nobody, http.NoBody)
	testenv.Must(t, err)
	client := &http.Client{Transport: transport}

	err = testenv.ErrorOf(client.Do(r)) //nolint:bodyclose // there's no response
	lost, hasKey := errors.AsType[*idemclient.NoResponseError](err)
	outer, _ := errors.AsType[*url.Error](err)
	if !hasKey || !outer.Timeout() || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("got %v, want a timeout with the key", err)
	}

	err = testenv.ErrorOf(client.Do(r.WithContext(idemclient.ContextWithKey(t.Context(), lost.Key)))) //nolint:bodyclose // as above
	if base.keys[0] != base.keys[1] || errors.As(err, &lost) {
		t.Errorf("got the keys %q and then %v, want one key, and no advice for a caller who has it", base.keys, err)
	}
}

// vanishing is a transport whose server receives one request, and then loses its name.
type vanishing struct{ hasCrashed bool }

func (b *vanishing) RoundTrip(*http.Request) (*http.Response, error) {
	if b.hasCrashed {
		return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
	}
	b.hasCrashed = true
	return nil, io.ErrUnexpectedEOF
}

func TestErrorHasTheKeyIfAnyAttemptMayHaveTakenEffect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		transport, err := idemclient.NewTransport(new(vanishing))
		testenv.Must(t, err)
		for _, wantKey := range []bool{true, false} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+testenv.Nobody, http.NoBody)
			testenv.Must(t, err)
			err = testenv.ErrorOf(transport.RoundTrip(r)) //nolint:bodyclose // there's no response
			if _, hasKey := errors.AsType[*idemclient.NoResponseError](err); hasKey != wantKey {
				t.Errorf("got %v, want the key to be there: %v", err, wantKey)
			}
		}
	})
}

// silent is a transport whose server never responds.
type silent struct{}

func (silent) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestErrorHasTheKeyAfterTheContextsDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		transport, err := idemclient.NewTransport(silent{})
		testenv.Must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+testenv.Nobody, http.NoBody)
		testenv.Must(t, err)

		err = testenv.ErrorOf((&http.Client{Transport: transport}).Do(r)) //nolint:bodyclose // there's no response
		if _, hasKey := errors.AsType[*idemclient.NoResponseError](err); !hasKey {
			t.Errorf("got %v, want the key", err)
		}
	})
}
