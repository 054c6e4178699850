package idemhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/handler"
)

// New returns a middleware that runs handlers as calls of the operation op. It returns an error if
// an option is invalid, or if op cannot store responses.
//
// What happens to the key depends on the guarantee of op:
//
//   - AtLeastOnce: a response with a final status is stored; see [WithFinal]. After any other
//     status, the failure policy of op decides. By default it releases the key, so that a retry
//     runs the handler.
//   - AtMostOnce: every response is stored, except after a transient error or a bug in a
//     [HandlerFunc]. If no response is stored, a retry gets 409 outcome_unknown.
//   - ExactlyOnce: the handler gets its transaction from idemsql.Tx or idempgx.Tx. A status of 400
//     or above rolls the transaction back; see [WithRollback].
//
// To set options such as [idem.WithRetention] for one route, pass the operation that
// [idem.Operation.With] returns.
func New(op *idem.Operation, opts ...Option) (func(http.Handler) http.Handler, error) {
	m, err := newMiddleware(op, opts)
	if err != nil {
		return nil, err
	}
	if m.principal == nil && !m.shared {
		m.logger.Warn("idemhttp: no principal is configured, so all callers of a route share their keys: a caller who guesses " +
			"another's key gets the other's response; use WithPrincipal, or WithoutPrincipal if callers may share keys")
	}
	return func(next http.Handler) http.Handler {
		return &middleware{config: m.config, op: m.op, next: next, shim: shimOf(next)}
	}, nil
}

type middleware struct {
	config

	op        *idem.Operation
	next      http.Handler
	shim      shim
	lastScope atomic.Pointer[pathScope]
}

func newMiddleware(op *idem.Operation, opts []Option) (*middleware, error) {
	if op == nil {
		return nil, errors.New("idemhttp: the operation is nil: build one with idem.NewOperation")
	}
	c, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	if op, err = handler.Prepare[Response](op); err != nil {
		return nil, fmt.Errorf("idemhttp: %w", err)
	}
	return &middleware{config: c, op: op}, nil
}

// ServeHTTP implements [http.Handler].
func (m *middleware) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !slices.Contains(m.methods, r.Method) {
		m.pass(w, r)
		return
	}
	key, refused := m.keyOf(r)
	if refused == nil && key == "" && !m.optional {
		refused = &refusal{status: http.StatusBadRequest, code: "key_missing"}
	}
	var few [7]idem.ExecuteOption // avoids an allocation for up to seven options
	opts := few[:0]
	if refused == nil && key != "" {
		opts, refused = m.appendOptions(opts, r)
	}
	switch {
	case refused != nil:
		m.refuse(w, r, refused)
	case key == "" && m.op.Guarantee() != idem.ExactlyOnce:
		m.pass(w, r)
	case m.shim == fiberShim:
		m.refuse(w, r, m.misconfigured(r, errFiberAdaptor))
	case key == "":
		m.runWithoutKey(w, r)
	default:
		m.run(w, r, key, opts)
	}
}

// pass runs the handler without protection, because the method needs no key or the request has none.
func (m *middleware) pass(w http.ResponseWriter, r *http.Request) {
	m.next.ServeHTTP(w, r.WithContext(&exchange{middleware: m, Context: r.Context()}))
}

// appendOptions appends the options that select the record of the request, and the fingerprint of
// the request. It reads the body.
func (m *middleware) appendOptions(opts []idem.ExecuteOption, r *http.Request) ([]idem.ExecuteOption, *refusal) {
	if refused := m.readBody(r); refused != nil {
		return nil, refused
	}
	principal, refused := m.principalOf(r)
	if refused != nil {
		return nil, refused
	}
	path, _ := target(r)
	scope := m.scopeOf(r.Method, path)
	opts = append(opts, idem.On(m.op), scope.option)
	if principal != "" {
		opts = append(opts, idem.WithScope(principal))
	}
	opts, err := m.appendFingerprint(opts, r, scope)
	if err != nil {
		return nil, m.misconfigured(r, fmt.Errorf("the function of WithFingerprint has failed: %w", err))
	}
	return m.appendFirstFormat(opts, r), nil
}

// principalOf returns the principal of the request, or "" if callers share their keys.
func (m *middleware) principalOf(r *http.Request) (string, *refusal) {
	if m.principal == nil {
		return "", nil
	}
	principal, err := m.principal(r)
	if err != nil {
		m.logger.WarnContext(r.Context(), "idemhttp: a request was refused, because the function of WithPrincipal has failed",
			"method", r.Method, "path", r.URL.Path, "error", err)
	}
	if err != nil || principal == "" {
		return "", &refusal{status: http.StatusForbidden, code: "forbidden"}
	}
	return principal, nil
}

// run runs the handler under the key. If the key already has an outcome, run sends the stored
// response or a problem document instead.
func (m *middleware) run(w http.ResponseWriter, r *http.Request, key string, opts []idem.ExecuteOption) {
	if sent := r.Header[m.keyHeader]; len(sent) > 0 {
		w.Header()[m.keyHeader] = sent
	}
	switch stored, answered, err := m.call(w, r, key, opts); {
	case answered:
	case err != nil && (errors.Is(err, errNotRepeated) || !m.rendersStored(err)):
		m.fail(w, r, err)
	case m.authorize != nil && m.authorize(r) != nil:
		m.refuse(w, r, &refusal{status: http.StatusForbidden, code: "forbidden"})
	case err != nil:
		w.Header().Set(m.replayed, "true")
		m.renderer(w, r, err)
	default:
		m.replay(w, r, stored)
	}
}

// runWithoutKey runs an ExactlyOnce handler in a transaction, although the request has no key.
func (m *middleware) runWithoutKey(w http.ResponseWriter, r *http.Request) {
	_, answered, err := m.call(w, r, "", nil)
	if answered {
		return
	}
	why := m.refusalFor(r, err)
	if errors.Is(err, idem.ErrOutcomeUnknown) {
		why.retry = 0 // a retry would not be recognised
	}
	m.refuse(w, r, why)
}

// call runs the handler, unless the key has an outcome. answered is true if the client has got its response.
func (m *middleware) call(w http.ResponseWriter, r *http.Request, key string, opts []idem.ExecuteOption) (stored Response, answered bool, err error) {
	keyless := key == ""
	if keyless {
		key, opts = handler.WithoutKey(m.op)
	}

	var x *exchange // nil until the handler runs
	defer breakOff(r, &x)
	stored, answered, err = handler.Run(r.Context(), key, func(ctx context.Context) (Response, error) {
		previous := x
		if previous != nil && (keyless || !previous.repeatable()) { // without a key, the body is not kept
			return Response{}, errNotRepeated
		}
		x = &exchange{middleware: m, Context: ctx, uri: r.RequestURI, recorded: true, keyless: keyless}
		x.rec = newRecorder(w, m.maxResponse, m.op.Guarantee() == idem.ExactlyOnce)
		return x.serve(r, previous)
	}, opts...)

	switch {
	case x == nil:
		return stored, false, err
	case x.cut || x.rec.streaming && !answered:
		panic(http.ErrAbortHandler) // the client has only a part of the response
	case answered:
		x.rec.finish()
	}
	return stored, answered, err
}

// breakOff propagates a panic. First it breaks the connection if the client could mistake a partial
// or empty response for a complete one. net/http does that for [http.ErrAbortHandler], but not if
// an outer middleware, such as gin's, recovers the panic.
func breakOff(r *http.Request, last **exchange) {
	p := recover()
	if p == nil {
		return
	}
	aborts := p == http.ErrAbortHandler //nolint:errorlint // the value that net/http defines
	switch x := *last; {
	case x == nil || x.rec.complete():
	case aborts || x.rec.streaming:
		_ = http.NewResponseController(x.rec.w).SetWriteDeadline(time.Unix(1, 0))
	default:
		x.leaveToRecovery(r)
	}
	panic(p)
}

// serve runs the handler and returns the response to store, or an error if the response is not the
// outcome of the key. previous is the run that was rolled back before this one, or nil.
func (x *exchange) serve(r *http.Request, previous *exchange) (Response, error) {
	if x.op.Guarantee() == idem.ExactlyOnce {
		r = r.Clone(x) // the handler may run again, and must not see its own changes to the request
	} else {
		r = r.WithContext(x)
	}
	rewind(r)
	before, _ := statusOf(x.rec.w)
	x.next.ServeHTTP(&x.rec, r)
	if x.answeredTooLate() {
		x.answer(&x.rec, r, x.failure)
	}

	x.silent = x.rec.status == 0
	if x.silent {
		if err := x.checkSilence(r, before); err != nil {
			return Response{}, handler.NotStored(x, x.op, err)
		}
	}
	if x.Err() != nil { // the handler may have stopped in the middle
		return Response{}, handler.NotStored(x, x.op, errInterrupted)
	}
	x.rec.end()
	if n, _ := x.rec.missing(); n > 0 {
		x.rec.omitted, x.cut = true, true // duplicates get the status without a body
	}

	switch {
	case !x.isOutcome() || x.overruled():
		return Response{}, handler.NotStored(x, x.op, cmp.Or(x.failure, x.reported, errNotFinal))
	case previous != nil && x.didLessThan(previous):
		return Response{}, errNotRepeated
	case x.keyless:
		return Response{}, nil // nobody can ask for it
	}
	return x.stored(&x.rec), nil
}

var (
	errInterrupted = errors.New("idemhttp: the context of the handler has ended, so its response may be incomplete")
	errNotFinal    = errors.New("idemhttp: the response is not stored because of its status or its Retry-After header")
)

// isOutcome reports whether the response is the outcome of the key. If so, duplicates get it.
func (x *exchange) isOutcome() bool {
	if x.failure != nil && (x.cut || !x.op.RecordsContext(x, x.failure)) {
		return false
	}
	retry := x.rec.status >= http.StatusBadRequest && x.rec.sent.Get("Retry-After") != ""
	final := x.final(x.rec.status) && !retry || x.failure != nil && !x.rendered
	return handler.IsOutcome(x.op, final, x.failed(x.rec.status))
}
