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

// stream is a GET request that may turn out to be an event stream. Such a stream has no end and no key, and its client
// connects again, so the drain does not wait for it.
type stream struct {
	draining context.Context //nolint:containedctx // see [Gateway]
	end      func()
	stop     func() bool // keeps the drain from calling end; nil if end is not registered for the drain
}

type streamKey struct{}

// streamOf returns the stream of a GET request, or nil.
func streamOf(ctx context.Context) *stream {
	s, _ := ctx.Value(streamKey{}).(*stream)
	return s
}

// finalWriteTimeout is how long the client of a stream that is ended has for reading the rest.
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
		s := &stream{draining: g.draining, end: func() {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(finalWriteTimeout)) // fails only if the connection is closed
			cancel(errDraining)
		}}
		s.endAtDrain(isEventStream(r.Header.Get("Accept"))) // some services send the header only with the first event
		defer s.endAtDrain(false)
		proxy.ServeHTTP(w, r.WithContext(context.WithValue(ctx, streamKey{}, s)))
	})
}

// handleResponse decides by the response whether the request is a stream. s may be nil.
func (s *stream) handleResponse(res *http.Response) {
	if s == nil {
		return
	}
	endless := res.StatusCode == http.StatusOK && res.ContentLength < 0 && isEventStream(res.Header.Get("Content-Type"))
	s.endAtDrain(endless)
	if endless {
		res.Body = &eventStreamBody{res.Body, s}
	}
}

func (s *stream) endAtDrain(end bool) {
	if s.stop != nil {
		s.stop()
		s.stop = nil
	}
	if end {
		s.stop = context.AfterFunc(s.draining, s.end)
	}
}

func isEventStream(mediaType string) bool {
	kind, _, _ := mime.ParseMediaType(mediaType)
	return kind == "text/event-stream"
}

// eventStreamBody is the body of an event stream. At the drain, it ends as if the service had ended it.
type eventStreamBody struct {
	io.ReadCloser

	stream *stream
}

// Read implements [io.Reader].
func (e *eventStreamBody) Read(p []byte) (int, error) {
	n, err := e.ReadCloser.Read(p)
	if err != nil && e.stream.draining.Err() != nil {
		err = io.EOF
	}
	return n, err
}
