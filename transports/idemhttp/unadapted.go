package idemhttp

import (
	"errors"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/internal/chain"
)

// This file protects against routers that are used without an adapter. Since this package doesn't
// import them, it recognizes them by their function names and methods.

var (
	errRecorderBypassed = errors.New("handler's response bypassed the middleware, so the request is not protected; " +
		"use the adapter for your router, such as idemgin")
	errNoHandlerFollows = errors.New("no handler follows the middleware in gin's chain, so idem can't see the response; " +
		"add idemgin.Middleware with Use or before the route's handler, not in oapi-codegen's Middlewares option")
	errEchoWrapperUnsupported  = errors.New("echo.WrapMiddleware hides whether the handler failed; use idemecho4 or idemecho5")
	errFiberAdaptorUnsupported = errors.New("adaptor.HTTPMiddleware runs the handler after the middleware returns; use idemfiber2 or idemfiber3")
	errInsideHumasMiddleware   = errors.New("inside huma's middleware, idem may not see the response; wrap the router that you give to huma instead")
)

// checkNext returns an error if next is certain to hide the handler's result, so that a failure
// could be stored as a success. It recognizes a router's generic net/http wrapper by its name and
// source file.
func checkNext(next http.Handler) error {
	if rest, ok := next.(chain.Rest); ok && rest.IsEmpty() {
		return errNoHandlerFollows
	}

	f, ok := next.(http.HandlerFunc)
	if !ok || f == nil {
		return nil
	}
	function := runtime.FuncForPC(reflect.ValueOf(f).Pointer())
	file, _ := function.FileLine(function.Entry())
	switch name := function.Name(); {
	case strings.Contains(file, "labstack/echo") && strings.Contains(name, "WrapMiddleware"):
		return errEchoWrapperUnsupported
	case strings.Contains(file, "gofiber/") && strings.Contains(name, "HTTPMiddleware"):
		return errFiberAdaptorUnsupported
	// The adapters wrap a handler for each request, so spare them the cost of reading the stack.
	case !strings.HasPrefix(name, adapterPackages) && isCalledByHumasMiddleware():
		return errInsideHumasMiddleware
	}
	return nil
}

const adapterPackages = "github.com/idem-go/idem/transports/"

// isCalledByHumasMiddleware reports whether a handler is being wrapped inside one of huma's middleware
// functions. huma's operations write to the writer in their huma.Context, rather than to the recorder.
func isCalledByHumasMiddleware() bool {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		frame, more := frames.Next()
		// Only huma's nearest frame counts, because an operation may serve subrequests of its own.
		if strings.Contains(frame.File, "danielgtaylor/huma") {
			return strings.HasSuffix(frame.File, "/chain.go")
		}
		// Beyond an http.Handler, the writer is that handler's.
		if !more || strings.HasSuffix(frame.Function, ".ServeHTTP") {
			return false
		}
	}
}

// ginStyleWriter matches the response writer of gin and similar routers. Their handlers all share
// one object that holds the writer and the position in the chain, so a handler can bypass the
// recorder and can't be run twice.
type ginStyleWriter interface {
	Written() bool
	Status() int
}

// chiRouteContext matches the routing state that chi keeps in a request's context and updates as it
// routes.
type chiRouteContext interface{ RoutePattern() string }

// chiRouteSnapshot records how far chi had routed a request when the handler began.
type chiRouteSnapshot struct {
	state   chiRouteContext
	pattern string
}

// routerSnapshot records a router's state from when the handler began, so that a run can tell what
// the router did in the meantime.
type routerSnapshot struct {
	writerStatus int // 0 unless the writer is a [ginStyleWriter]
	chiRoute     atomic.Pointer[chiRouteSnapshot]
}

func (s *routerSnapshot) noteWriter(w http.ResponseWriter) {
	if shared, ok := w.(ginStyleWriter); ok {
		s.writerStatus = shared.Status()
	}
}

// writerWasUsed reports whether the handler responded directly to w, which bypasses the recorder.
func (s *routerSnapshot) writerWasUsed(w http.ResponseWriter) bool {
	shared, ok := w.(ginStyleWriter)
	return ok && (shared.Written() || shared.Status() != s.writerStatus && shared.Status() >= http.StatusOK)
}

// noteContextValue sees each context value that the handler looks up, and saves chi's route pattern
// the first time its routing state appears.
func (s *routerSnapshot) noteContextValue(value any) {
	if state, ok := value.(chiRouteContext); ok && s.chiRoute.Load() == nil {
		s.chiRoute.CompareAndSwap(nil, &chiRouteSnapshot{state: state, pattern: state.RoutePattern()})
	}
}

// chiRoutedSince reports whether chi routed the request inside the middleware.
func (s *routerSnapshot) chiRoutedSince() bool {
	route := s.chiRoute.Load()
	return route != nil && route.state.RoutePattern() != route.pattern
}

func (s *routerSnapshot) chiFoundNoRoute() bool {
	route := s.chiRoute.Load()
	return route != nil && route.state.RoutePattern() == ""
}

// preventDefaultSuccess sends a 500 after a panic that couldn't break the connection, because a
// writer such as http.TimeoutHandler's hides it. gin's recovery would otherwise send a 200.
func (x *handlerRun) preventDefaultSuccess() {
	if w, ok := x.rec.w.(ginStyleWriter); ok && !w.Written() && x.rec.discard() {
		x.rec.w.WriteHeader(http.StatusInternalServerError)
	}
}

// canRerunHandler reports whether the handler can be called again for this request after a
// rollback. gin and chi keep their position in the request's chain or route, so a second call
// wouldn't start from the beginning.
func (x *handlerRun) canRerunHandler() bool {
	_, inChain := x.rec.w.(ginStyleWriter)
	return !x.rerunForbidden && !inChain && !x.atEntry.chiRoutedSince()
}

// rerunSeemsToSkipHandler reports whether this rerun did less than the run that was rolled back. If
// so, an unfamiliar router probably skipped the handler, and committing would store a success for
// work that never happened.
func (x *handlerRun) rerunSeemsToSkipHandler(first *handlerRun) bool {
	switch {
	case first.usedTransaction() && !x.usedTransaction():
		return true
	case !x.wroteNothing || first.wroteNothing:
		return false
	case first.wroteSuccess:
		return true
	}
	// The first run failed, so we don't know whether a success would write anything. Accept any
	// other sign that the handler ran.
	return !x.usedTransaction() && !x.handlerReturnedNil.Load()
}

func (x *handlerRun) usedTransaction() bool {
	tx, watched := x.Context.Value(driver.TransactionKey{}).(driver.WatchedTransaction)
	return watched && tx.Used()
}
