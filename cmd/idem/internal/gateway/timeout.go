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

// upstreamError explains why the gateway got no response from the service behind it, such as a
// timeout or a failed connection.
type upstreamError struct{ kind, text string }

func (e *upstreamError) Error() string { return e.text }

// ErrorType returns the error's label in metrics.
func (e *upstreamError) ErrorType() string { return e.kind }

var (
	// errUpstreamTimeout means that the request was canceled because the service was silent for too
	// long.
	errUpstreamTimeout = &upstreamError{"upstream_timeout", "timed out waiting for the upstream"}
	// errUpstreamUnreachable means that the request was never sent, because the connection or its
	// TLS handshake failed.
	errUpstreamUnreachable = &upstreamError{"upstream_unreached", "upstream unreachable"}
	// errUpstreamConnBroken means that the connection failed after the service may have read the
	// request.
	errUpstreamConnBroken = &upstreamError{"upstream_broken", "upstream connection ended without a valid response"}
)

// causedError pairs an [upstreamError] with the transport error behind it, so that errors.Is
// matches both.
type causedError struct {
	*upstreamError

	cause error
}

func (e *causedError) Error() string { return e.text + ": " + e.cause.Error() }

func (e *causedError) Unwrap() []error { return []error{e.upstreamError, e.cause} }

// idleTimeoutTransport cancels a request if the service goes idleTimeout without reading more of
// the request or sending more of the response. Time spent connecting doesn't count.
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
		// A dial can fail even after GotConn, when the transport replaces an idle connection that
		// it couldn't write to.
		if op, ok := errors.AsType[*net.OpError](err); !connected.Load() || ok && op.Op == "dial" {
			return nil, &causedError{errUpstreamUnreachable, err}
		}
		return nil, &causedError{errUpstreamConnBroken, err}
	// After a 101, the body is the connection itself, so it must not be wrapped.
	case res.StatusCode != http.StatusSwitchingProtocols:
		res.Body = &timeoutResponseBody{res.Body, timer, t.idleTimeout, cancel}
	}
	return res, nil
}

// timerResettingBody restarts the idle timer each time part of the request body is sent, so that a
// long upload doesn't time out. It stops once the response begins.
type timerResettingBody struct {
	io.ReadCloser

	timer               *time.Timer
	idleTimeout         time.Duration
	bodyHasReadDeadline bool // the body is a [timeoutRequestBody] or is in memory, so Read can't block forever

	mu      sync.Mutex
	stopped bool
}

// Read implements [io.Reader].
func (b *timerResettingBody) Read(p []byte) (int, error) {
	// Pause the timer, or it would fire just before the body's own read deadline. HTTP/2 doesn't
	// wait for this read, so the service would be blamed for a client that stalled.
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

// timeoutResponseBody cancels the request if the service stalls for readTimeout partway through its
// response.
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
