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

// streamCloser closes a GET request when the gateway begins to drain, if the request turns out to be a stream of server-sent
// events. The drain does not wait for an event stream, because the stream never ends, has no key, and is reopened by its client.
type streamCloser struct {
	draining    context.Context //nolint:containedctx // see [Gateway]
	closeStream func()
	unregister  func() bool // keeps the drain from calling closeStream; nil if closeStream is not registered
}

type streamCloserKey struct{}

// streamCloserFrom returns the streamCloser in the context of a GET request, or nil for other requests.
func streamCloserFrom(ctx context.Context) *streamCloser {
	s, _ := ctx.Value(streamCloserKey{}).(*streamCloser)
	return s
}

// finalWriteTimeout is how long a client may take to read the remaining data after the drain has closed its event stream.
const finalWriteTimeout = time.Second

// endStreamsOnDrain returns a handler that ends the event streams of GET requests when the drain begins.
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
		s.setCloseOnDrain(isEventStream(r.Header.Get("Accept"))) // some services send the header only with the first event
		defer s.setCloseOnDrain(false)
		proxy.ServeHTTP(w, r.WithContext(context.WithValue(ctx, streamCloserKey{}, s)))
	})
}

// handleResponse checks whether the service has responded with an event stream. Only then does the drain close the request. s may
// be nil.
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

// eventStreamBody is the body of an event stream. At the drain, it ends as if the service had ended it.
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
