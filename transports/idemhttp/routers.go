package idemhttp

import (
	"errors"
	"net/http"
	"reflect"
	"runtime"
	"strings"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/handler"
)

// Protects reports whether the middleware records the response, which it does not for a GET, for example.
// It is for adapters of routers; w and r are those that the middleware has passed on.
func Protects(w http.ResponseWriter, r *http.Request) bool {
	return exchangeOf(w, r).recorded
}

// ReportError tells the middleware that the handler has failed with err, and that the router writes
// the response for it.
//
// A status from 400 to 499 is treated as usual. With any other status, a transaction is rolled back,
// and the response to a transient error is not stored. If nothing is written to w, nothing is stored
// or sent, so the adapter must make sure that the client gets an error.
func ReportError(w http.ResponseWriter, r *http.Request, err error) {
	exchangeOf(w, r).reported = err
}

// DoNotRepeat tells the middleware that the handler cannot run a second time for this request. If the
// transaction of an ExactlyOnce request meets a conflict, the client then gets 503 with Retry-After.
func DoNotRepeat(w http.ResponseWriter, r *http.Request) {
	exchangeOf(w, r).once = true
}

// overruled reports whether the error given to [ReportError] keeps the response from being stored.
func (x *exchange) overruled() bool {
	if x.reported == nil || isClientError(x.rec.status) {
		return false
	}
	return x.op.Guarantee() == idem.ExactlyOnce || x.classify(x.reported) == idem.KindInfrastructure
}

var (
	errNotRepeated = errors.New("idemhttp: the transaction was rolled back, and the router cannot run the handler again")
	errBypassed    = errors.New("the handler has written its response around the middleware, so the request is not protected: " +
		"use the adapter for your router, such as idemgin")
	errSilentEcho = errors.New("the handler has written nothing, and echo.WrapMiddleware hides whether it has failed: " +
		"use idemecho4 or idemecho5")
	errFiberAdaptor = errors.New("adaptor.HTTPMiddleware runs the handler after the middleware has returned: use idemfiber2 or idemfiber3")
)

// shim is a router's general adapter for middlewares of net/http, if it hides something from them.
type shim uint8

const (
	noShim shim = iota
	echoShim
	fiberShim
)

// shimOf recognises a shim by the function that it passes as the next handler.
func shimOf(next http.Handler) shim {
	f, ok := next.(http.HandlerFunc)
	if !ok || f == nil {
		return noShim
	}
	function := runtime.FuncForPC(reflect.ValueOf(f).Pointer())
	file, _ := function.FileLine(function.Entry())
	switch name := function.Name(); {
	case strings.Contains(file, "labstack/echo") && strings.Contains(name, "WrapMiddleware"):
		return echoShim
	case strings.Contains(file, "gofiber/") && strings.Contains(name, "HTTPMiddleware"):
		return fiberShim
	}
	return noShim
}

// chainWriter is the writer of gin and similar routers. They keep it in an object that all handlers
// share, together with the position in their chain.
type chainWriter interface {
	Written() bool
	Status() int
}

// statusOf returns the status that w has been given, if w tells it.
func statusOf(w http.ResponseWriter) (status int, written bool) {
	if shared, ok := w.(chainWriter); ok {
		return shared.Status(), shared.Written()
	}
	return 0, false
}

// checkSilence is called if the handler has written nothing to the recorder. It returns an error unless
// that means 200. before is the status that the outer writer had when the handler began.
func (x *exchange) checkSilence(r *http.Request, before int) error {
	status, written := statusOf(x.rec.w)
	transacts := x.op.Guarantee() == idem.ExactlyOnce

	switch {
	case written || status != before && status >= http.StatusOK:
		x.log(r, x.key, errBypassed)
		x.rec.through = true
		x.cut = transacts // the response may announce what is about to be rolled back
		return errBypassed
	case x.reported != nil:
		x.rec.through = true
		return x.reported
	case x.shim == echoShim && transacts:
		x.refuse(&x.rec, r, x.misconfigured(r, x.key, errSilentEcho))
		return errSilentEcho
	case x.shim == echoShim:
		x.logger.WarnContext(x, "idemhttp: an empty 200 is stored", "method", r.Method, "path", r.URL.Path, "error", errSilentEcho)
	}
	return nil
}

// leaveToRecovery lets an outer middleware answer a panic, even if its router has kept the recorder.
func (x *exchange) leaveToRecovery(r *http.Request) {
	if x.shim == echoShim && x.rec.status != 0 { // echo takes the response for sent, and would end it as an empty 200
		x.rec.discard()
		x.refuse(x.rec.w, r, x.refusalAfter(nil))
		return
	}
	if x.rec.hold || x.rec.status != 0 { // the header belongs to a response that is not sent
		x.rec.discard()
	}
	x.rec.through = true
}

// routeState is what chi keeps in the context of a request. chi changes it while it routes the request.
type routeState interface{ RoutePattern() string }

// routeMark says how far a request had been routed.
type routeMark struct {
	state   routeState
	pattern string
}

// watchRoute is called with each value that the handler takes from the outer context.
func (x *exchange) watchRoute(value any) {
	if state, ok := value.(routeState); ok && x.route.Load() == nil {
		x.route.CompareAndSwap(nil, &routeMark{state: state, pattern: state.RoutePattern()})
	}
}

// isRoutersAnswer reports whether the status says that the router has no handler for the request.
func (x *exchange) isRoutersAnswer(r *http.Request, status int) bool {
	if status != http.StatusNotFound && status != http.StatusMethodNotAllowed {
		return false
	}
	if x.link != nil {
		return x.link.End.Fate == chain.Unrouted
	}
	if mux, ok := x.next.(*http.ServeMux); ok {
		_, pattern := mux.Handler(r)
		return pattern == ""
	}
	mark := x.route.Load()
	return mark != nil && mark.state.RoutePattern() == ""
}

var errNotRouted = errors.New("idemhttp: the router has no handler for the request")

// notRouted releases the key. During a deployment, the retry may reach a process that has the route.
func (x *exchange) notRouted() error {
	if attempt, ok := idem.FromContext(x); ok && x.op.Guarantee() != idem.ExactlyOnce {
		_ = attempt.NoEffect() // cannot fail during the run
	}
	return handler.NotStored(x, x.op, errNotRouted)
}

// repeatable reports whether the handler may run again after this run.
func (x *exchange) repeatable() bool {
	_, inChain := x.rec.w.(chainWriter)
	mark := x.route.Load()
	routed := mark != nil && mark.state.RoutePattern() != mark.pattern
	return !x.once && !inChain && !routed
}

// didLessThan reports whether a second run looks as if an unknown router had skipped the handler.
func (x *exchange) didLessThan(first *exchange) bool {
	switch {
	case first.usedTransaction() && !x.usedTransaction():
		return true
	case !x.silent || first.silent:
		return false
	case first.succeeded:
		return true
	}
	// The answer to a failure does not tell what a success writes, so another sign of the handler is enough.
	return !x.usedTransaction() && !x.returned.Load()
}

func (x *exchange) usedTransaction() bool {
	tx, watched := x.Context.Value(driver.TransactionKey{}).(driver.WatchedTransaction)
	return watched && tx.Used()
}
