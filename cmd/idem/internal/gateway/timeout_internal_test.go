package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// silentService is a transport to a service that reads the body, and never answers.
type silentService struct{}

func (silentService) RoundTrip(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		return nil, err
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// lateBody is a request body whose first read ends with err after the delay.
type lateBody struct {
	delay time.Duration
	err   error
}

func (b lateBody) Read([]byte) (int, error) {
	time.Sleep(b.delay)
	return 0, b.err
}

func TestWaitForTheBodyOfAProtectedRouteIsNoSilenceOfTheService(t *testing.T) {
	t.Parallel()
	const limit = time.Minute
	stalled := lateBody{limit + time.Millisecond, os.ErrDeadlineExceeded}
	for name, row := range map[string]struct {
		protected bool
		body      lateBody
		want      error
	}{
		"the client stalls":        {true, stalled, os.ErrDeadlineExceeded},
		"the service stalls":       {true, lateBody{limit / 2, io.EOF}, errUpstreamTimeout},
		"the body has no deadline": {false, stalled, errUpstreamTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			if row.protected {
				ctx = context.WithValue(ctx, requestStateKey{}, &requestState{})
			}
			transport := &idleTimeoutTransport{silentService{}, limit}
			_, err := transport.RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodPost, "/", row.body)) //nolint:bodyclose // there is no response
			if !errors.Is(err, row.want) {
				t.Errorf("%s: got %v, want %v", name, err, row.want)
			}
		})
	}
}
