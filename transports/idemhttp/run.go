package idemhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/handler"
)

// call runs the handler, unless the key has an outcome. answered is true if the client has got its response.
func (m *middleware) call(w http.ResponseWriter, r *http.Request, key string, opts []idem.ExecuteOption) (stored Response, answered bool, err error) {
	keyless, storedKey := key == "", key
	if keyless {
		storedKey, opts = handler.WithoutKey(m.op)
	}

	link := chain.From(r.Context())
	var x *exchange // nil until the handler runs
	defer breakOff(r, &x)
	defer func() {
		if x != nil {
			handBack(r, x.request)
		}
	}()
	stored, answered, err = handler.Run(r.Context(), storedKey, func(ctx context.Context) (Response, error) {
		previous := x
		if previous != nil && (keyless || !previous.repeatable()) { // without a key, the body is not kept
			return Response{}, errNotRepeated
		}
		if previous != nil {
			previous.rec.discard()
		}
		x = &exchange{middleware: m, Context: ctx, uri: r.RequestURI, recorded: true, key: key, link: link}
		x.rec = newRecorder(w, m.maxResponse, m.op.Guarantee() == idem.ExactlyOnce)
		return x.serve(r, previous)
	}, opts...)

	if x == nil {
		return stored, false, err
	}
	switch {
	case x.cut || x.rec.streaming && !answered:
		panic(http.ErrAbortHandler) // the client has only a part of the response
	case answered:
		x.rec.finish()
	case link != nil && link.End.Fate == chain.Abandoned: // the timeout answers, whatever has become of the key
		x.rec.finish()
		answered = true
	default:
		x.rec.discard()
		if link != nil {
			link.End.Status, link.Answered = 0, true
		}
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
	x.request = r
	rewind(r)
	before, _ := statusOf(x.rec.w)
	if x.link != nil {
		x.link.End, x.link.Answered = chain.End{}, false // of the previous run
	}
	x.next.ServeHTTP(&x.rec, r)

	if x.link != nil {
		switch end := x.link.End; {
		case end.Fate == chain.Abandoned || end.Fate == chain.Lost:
			return x.afterTimeout(r)
		case x.rec.status == 0 && end.Err() != nil && !end.Notes:
			return x.afterError(r)
		}
		x.adoptEnd(r)
	}
	return x.afterResponse(r, previous, before)
}

// afterResponse ends a run whose answer is in the recorder. before is explained at [exchange.checkSilence].
func (x *exchange) afterResponse(r *http.Request, previous *exchange, before int) (Response, error) {
	if x.answeredTooLate() {
		x.answer(&x.rec, r, x.failure)
	}

	x.silent = x.rec.status == 0
	x.succeeded = !x.silent && x.rec.status < http.StatusBadRequest && x.failure == nil && x.reported == nil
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
	case x.isRoutersAnswer(r, x.rec.status):
		return Response{}, x.notRouted()
	case !x.isOutcome() || x.overruled():
		return Response{}, handler.NotStored(x, x.op, cmp.Or(x.failure, x.reported, error(notFinalError(x.rec.status))))
	case previous != nil && x.didLessThan(previous):
		return Response{}, errNotRepeated
	case x.key == "":
		return Response{}, nil // nobody can ask for it
	}
	res := x.stored(&x.rec)
	res.Router = x.routerState()
	x.checkHeaders(r, res)
	return res, nil
}

var errInterrupted = errors.New("idemhttp: the context of the handler has ended, so its response may be incomplete")

// notFinalError is the status of a response that is not the outcome of its key, although the handler has reported no error.
type notFinalError int

func (e notFinalError) Error() string {
	return fmt.Sprintf("idemhttp: the response is not stored because of its status %d or its Retry-After header", int(e))
}

// ErrorType returns the status, which is the error.type of a response by the conventions of OpenTelemetry.
func (e notFinalError) ErrorType() string { return strconv.Itoa(int(e)) }

// isOutcome reports whether the response is the outcome of the key. If so, duplicates get it.
func (x *exchange) isOutcome() bool {
	if x.failure != nil && (x.cut || !x.op.RecordsContext(x, x.failure)) {
		return false
	}
	if x.failure != nil && !x.rendered {
		return handler.IsOutcome(x.op, true, x.failed(x.rec.status))
	}
	return x.isOutcomeWith(x.rec.status, x.rec.sent)
}

// isOutcomeWith reports whether a response with this status and header is the outcome of the key.
func (m *middleware) isOutcomeWith(status int, header http.Header) bool {
	retry := status >= http.StatusBadRequest && header.Get("Retry-After") != ""
	return handler.IsOutcome(m.op, m.final(status) && !retry, m.failed(status))
}

// handBack gives r what the handler has set in its copy of r, and what others read afterwards: tracing names a span after
// the pattern, and the server removes the files of a form.
func handBack(r, given *http.Request) {
	if given.Pattern != r.Pattern {
		r.Pattern = given.Pattern
	}
	if r.MultipartForm == nil && given.MultipartForm != nil {
		r.MultipartForm = given.MultipartForm
	}
}

// checkHeaders warns if a browser cannot read the replay of res.
func (x *exchange) checkHeaders(r *http.Request, res Response) {
	const name = "Access-Control-Allow-Origin"
	if x.rec.sent[name] != nil && x.rec.outer[name] == nil && res.Header[name] == nil {
		x.warnOnce(r, "the headers of CORS are set inside the middleware, so a replay has none: put CORS outside")
	}
}
