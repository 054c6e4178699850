package idemclient_test

import (
	"errors"
	"net/http"
	"net/url"
	"os"
	"testing"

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
