package gateway

import (
	"context"
	"errors"
	"io"
	"mime"
	"net/http"
	"time"
)

var errDraining = errors.New("the gateway is shutting down")

// streamCloser ends a GET request's stream of server-sent events when the gateway starts shutting
// down. Waiting for one would be pointless, because it never ends, has no key, and is reopened by
// its client.
type streamCloser struct {
	draining    context.Context //nolint:containedctx // see [Gateway]
	closeStream func()
	unregister  func() bool // cancels the pending closeStream call, or is nil if there is none
}

type streamCloserKey struct{}

// streamCloserFrom returns nil unless ctx belongs to a GET request.
func streamCloserFrom(ctx context.Context) *streamCloser {
	s, _ := ctx.Value(streamCloserKey{}).(*streamCloser)
	return s
}

// finalWriteTimeout is how long a client has to read what's left of an event stream that was closed
// for shutdown.
const finalWriteTimeout = time.Second

// endStreamsOnDrain wraps proxy so that open event streams don't hold up a shutdown.
func (g *Gateway) endStreamsOnDrain(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			proxy.ServeHTTP(w, r)
			return
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		s := &streamCloser{draining: g.draining, closeStream: func() {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(finalWriteTimeout)) // fails only if the connection is closed
			cancel(errDraining)
		}}
		// Go by the Accept header until the response arrives, because some services send no headers
		// until the first event.
		s.setCloseOnDrain(isEventStream(r.Header.Get("Accept")))
		defer s.setCloseOnDrain(false)
		proxy.ServeHTTP(w, r.WithContext(context.WithValue(ctx, streamCloserKey{}, s)))
	})
}

// handleResponse settles whether the request is an event stream, now that the service responded.
// Any other response is allowed to finish during a shutdown. s may be nil.
func (s *streamCloser) handleResponse(res *http.Response) {
	if s == nil {
		return
	}
	endless := res.StatusCode == http.StatusOK && res.ContentLength < 0 && isEventStream(res.Header.Get("Content-Type"))
	s.setCloseOnDrain(endless)
	if endless {
		res.Body = &eventStreamBody{res.Body, s}
	}
}

func (s *streamCloser) setCloseOnDrain(end bool) {
	if s.unregister != nil {
		s.unregister()
		s.unregister = nil
	}
	if end {
		s.unregister = context.AfterFunc(s.draining, s.closeStream)
	}
}

func isEventStream(mediaType string) bool {
	kind, _, _ := mime.ParseMediaType(mediaType)
	return kind == "text/event-stream"
}

// eventStreamBody turns the error from a shutdown into io.EOF, so that the client sees the stream
// end normally.
type eventStreamBody struct {
	io.ReadCloser

	closer *streamCloser
}

// Read implements [io.Reader].
func (e *eventStreamBody) Read(p []byte) (int, error) {
	n, err := e.ReadCloser.Read(p)
	if err != nil && e.closer.draining.Err() != nil {
		err = io.EOF
	}
	return n, err
}
