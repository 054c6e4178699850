package idemhttp

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/base/opaque"
	"github.com/idem-go/idem/transports/internal/chain"
)

type handlerRunKey struct{}

// handlerRun tracks one run of a handler. It doubles as the request's context, which is how a
// [HandlerFunc] finds it through any middleware in between.
type handlerRun struct {
	opaque.Printing
	*middleware
	context.Context //nolint:containedctx // the run is a context itself

	router          router
	uri             string   // the request URI, as the client sent it
	isRecording     bool     // false for an unprotected request, such as a GET
	rec             recorder // used only if isRecording is set
	handlerErr      error    // what the handler returned
	failureRendered bool     // the response's status, not only handlerErr, determines whether it's stored
	mustAbortConn   bool     // the response is incomplete, so the connection must break
	key             string   // empty if the request is unprotected or omits an optional key

	failureHandedBack  bool        // the renderer called [DefaultFailureRenderer]
	inheritedLength    bool        // the renderer found a Content-Length that was meant for the handler's response
	wroteNothing       bool        // the handler left rec empty
	wroteSuccess       bool        // the handler wrote a status below 400 and reported no error
	handlerReturnedNil atomic.Bool // a [HandlerFunc] ran and returned nil

	request           *http.Request // the copy that the handler received
	reportedErr       error         // see [ReportError]
	rerunForbidden    bool          // see [DoNotRepeat]
	bufferedRendering *http.Request // the renderer's request, if what it wrote may have gone into a buffer

	atEntry routerSnapshot // see unadapted.go
}

// newRun returns a run that records the handler's response to w.
func (m *middleware) newRun(ctx context.Context, rt router, w http.ResponseWriter, uri, key string) *handlerRun {
	x := &handlerRun{middleware: m, Context: ctx, router: rt, uri: uri, isRecording: true, key: key}
	x.rec = newRecorder(w, m.maxResponse, m.op.Guarantee() == idem.ExactlyOnce)
	return x
}

// newUnrecordedRun returns a run for a request that isn't protected.
func (m *middleware) newUnrecordedRun(ctx context.Context) *handlerRun {
	return &handlerRun{middleware: m, Context: ctx, router: plainRouter{}}
}

// Value implements [context.Context].
func (x *handlerRun) Value(key any) any {
	if key == (handlerRunKey{}) {
		return x
	}
	if !x.isRecording {
		return x.Context.Value(key)
	}
	// Hide the adapter's link from any subrequests that the handler serves, since it describes only
	// this request.
	if key == (chain.Key{}) {
		return nil
	}
	value := x.Context.Value(key)
	x.atEntry.noteContextValue(value)
	return value
}

// handlerRunFor returns the run that w and r belong to. A handler may serve subrequests of its own,
// such as the items of a batch. These inherit the outer run through their context but must not
// change it, so they receive a blank one.
func handlerRunFor(w http.ResponseWriter, r *http.Request) *handlerRun {
	x, ok := r.Context().Value(handlerRunKey{}).(*handlerRun)
	switch {
	case !ok:
		outside := &middleware{logger: slog.Default()}
		return &handlerRun{middleware: outside, router: plainRouter{}}
	case x.isRecording && r.RequestURI != x.uri && !writesTo(w, &x.rec):
		return x.newUnrecordedRun(r.Context())
	}
	return x
}

// writesTo reports whether w is rec or a wrapper around it.
func writesTo(w http.ResponseWriter, rec *recorder) bool {
	for w != rec {
		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return false
		}
		w = wrapper.Unwrap()
	}
	return true
}
