package idemhttp

import (
	"net/http"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/chain"
)

// router is the part of a request that depends on who calls the middleware. Under net/http, a
// handler's response is whatever it writes, so [plainRouter] has almost nothing to do. gin, echo,
// and Fiber can also respond after the middleware returns, which [adapter] accounts for.
type router interface {
	// runHandler calls the handler once and returns the response to store, or an error if
	// duplicates shouldn't receive one. previous is the run that was just rolled back, or nil.
	runHandler(x, previous *handlerRun) (Response, error)
	// foundNoRoute reports whether a 404 or 405 came from the router rather than from a handler.
	foundNoRoute(x *handlerRun) bool
	// reportsFailures reports whether idem would know if a handler that wrote nothing had failed.
	reportsFailures() bool
	// beginRendering is called just before a [FailureRenderer].
	beginRendering()

	// abandonedHandler reports whether a timeout responded while the handler was still running.
	abandonedHandler() bool
	// respondToDecline gives the run failed a response for err, which declined succeeded's commit.
	respondToDecline(succeeded, failed *handlerRun, err error)
	// withdrawResponse keeps the router from responding for a run whose response is being replaced.
	// It returns an error if the router could no longer replay stored in its place.
	withdrawResponse(x *handlerRun, stored Response) error
	// replay restores what the router held after the first request. It returns true if the router
	// will write the response from that, in which case the caller must not.
	replay(op *idem.Operation, stored Response) (responds bool)
}

func routerOf(r *http.Request) router {
	if link := chain.From(r.Context()); link != nil {
		return adapter{link: link}
	}
	return plainRouter{}
}

// plainRouter is the [router] for net/http, and for any library that uses its handlers, such as chi.
type plainRouter struct{}

func (plainRouter) runHandler(x, previous *handlerRun) (Response, error) {
	x.next.ServeHTTP(&x.rec, x.request)
	return x.finishAfterResponse(previous)
}

func (plainRouter) foundNoRoute(x *handlerRun) bool {
	if mux, ok := x.next.(*http.ServeMux); ok {
		_, pattern := mux.Handler(x.request)
		return pattern == ""
	}
	return x.atEntry.chiFoundNoRoute()
}

func (plainRouter) respondToDecline(_, failed *handlerRun, err error) {
	failed.writeFailure(&failed.rec, failed.request, err)
}

func (plainRouter) reportsFailures() bool                        { return false }
func (plainRouter) beginRendering()                              {}
func (plainRouter) abandonedHandler() bool                       { return false }
func (plainRouter) withdrawResponse(*handlerRun, Response) error { return nil }
func (plainRouter) replay(*idem.Operation, Response) bool        { return false }
