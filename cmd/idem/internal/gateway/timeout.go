package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// upstreamError says what has happened to a request to which the service has not responded.
type upstreamError struct{ kind, text string }

func (e *upstreamError) Error() string { return e.text }

// ErrorType returns the label of the error in metrics.
func (e *upstreamError) ErrorType() string { return e.kind }

var (
	// errUpstreamTimeout means that the request was cancelled because the service sent nothing for too long.
	errUpstreamTimeout = &upstreamError{"upstream_timeout", "timed out waiting for the upstream"}
	// errUpstreamUnreachable means that the request was never sent, because the connection or its TLS handshake failed.
	errUpstreamUnreachable = &upstreamError{"upstream_unreached", "upstream unreachable"}
	// errUpstreamConnBroken means that the service may have read the request.
	errUpstreamConnBroken = &upstreamError{"upstream_broken", "upstream connection ended without a valid response"}
)

// causedError is an [upstreamError] with the error of the transport.
type causedError struct {
	*upstreamError

	cause error
}

func (e *causedError) Error() string { return e.text + ": " + e.cause.Error() }

func (e *causedError) Unwrap() []error { return []error{e.upstreamError, e.cause} }

// idleTimeoutTransport is a transport that cancels a request if the service neither reads more of the request nor sends more of
// the response within idleTimeout. The time to open a connection does not count.
type idleTimeoutTransport struct {
	http.RoundTripper

	idleTimeout time.Duration
}

// RoundTrip implements [http.RoundTripper].
func (t *idleTimeoutTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(t.idleTimeout, func() { cancel(errUpstreamTimeout) })
	timer.Stop()
	var connected atomic.Bool
	sent := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		connected.Store(true)
		timer.Reset(t.idleTimeout)
	}}
	r = r.WithContext(httptrace.WithClientTrace(ctx, sent))
	sending := &timerResettingBody{ReadCloser: r.Body, timer: timer, idleTimeout: t.idleTimeout, bodyHasReadDeadline: requestStateFrom(ctx) != nil}
	if r.Body != nil {
		r.Body = sending
	}

	res, err := t.RoundTripper.RoundTrip(r)
	sending.stopTimer()
	switch {
	case err != nil && errors.Is(context.Cause(ctx), errUpstreamTimeout):
		return nil, errUpstreamTimeout
	case err != nil:
		cancel(nil)
		// A dial can also fail after GotConn: the transport replaces an idle connection that it could not write to.
		if op, ok := errors.AsType[*net.OpError](err); !connected.Load() || ok && op.Op == "dial" {
			return nil, &causedError{errUpstreamUnreachable, err}
		}
		return nil, &causedError{errUpstreamConnBroken, err}
	case res.StatusCode != http.StatusSwitchingProtocols: // otherwise the body is the connection itself
		res.Body = &timeoutResponseBody{res.Body, timer, t.idleTimeout, cancel}
	}
	return res, nil
}

// timerResettingBody is a request body that restarts the timer whenever a part of it is sent, until the response begins.
type timerResettingBody struct {
	io.ReadCloser

	timer               *time.Timer
	idleTimeout         time.Duration
	bodyHasReadDeadline bool // the body is a [timeoutRequestBody], which has a read deadline, or is in memory

	mu      sync.Mutex
	stopped bool
}

// Read implements [io.Reader].
func (b *timerResettingBody) Read(p []byte) (int, error) {
	// The timer would fire just before the read deadline of the body. HTTP/2 does not wait for this read, so the service would
	// be blamed for a client that stalls.
	if b.bodyHasReadDeadline {
		b.pauseTimer()
	}
	defer b.restartTimer()
	return b.ReadCloser.Read(p)
}

func (b *timerResettingBody) pauseTimer() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.stopped {
		b.timer.Stop()
	}
}

func (b *timerResettingBody) restartTimer() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.stopped {
		b.timer.Reset(b.idleTimeout)
	}
}

func (b *timerResettingBody) stopTimer() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = true
	b.timer.Stop()
}

// timeoutResponseBody is a response body that cancels its request if a Read takes longer than readTimeout.
type timeoutResponseBody struct {
	io.ReadCloser

	timer       *time.Timer
	readTimeout time.Duration
	cancel      context.CancelCauseFunc
}

// Read implements [io.Reader].
func (b *timeoutResponseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.readTimeout)
	defer b.timer.Stop()
	return b.ReadCloser.Read(p)
}

// Close implements [io.Closer].
func (b *timeoutResponseBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
