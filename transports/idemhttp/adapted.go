package idemhttp

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/handler"
)

// This file decides what is stored if the adapter of a router says that the recorder does not have the whole answer.

var (
	errAbandoned = errors.New("a timeout inside the middleware has answered while the handler is running, so its outcome is lost: " +
		"put the timeout before the adapter, or set a time limit inside the handler")
	errResponseLost = errors.New("a timeout before the adapter has overwritten the response of the handler, so a retry gets " +
		"response_omitted: set a time limit inside the handler")
)

// afterTimeout ends a run whose client has been answered by a timeout.
func (x *exchange) afterTimeout(r *http.Request) (Response, error) {
	end := x.link.End
	if end.Fate == chain.Abandoned {
		x.rec.end()
		x.warnOnce(r, errAbandoned.Error())
		bridge.Of(x.op).Abandon(x)
		return Response{}, handler.NotStored(x, x.op, errAbandoned)
	}

	x.rec.leaveUnwritten()
	x.warnOnce(r, errResponseLost.Error())
	if end.Err() != nil || x.Err() != nil || x.op.Guarantee() == idem.ExactlyOnce {
		return Response{}, handler.NotStored(x, x.op, cmp.Or(end.Err(), errResponseLost))
	}
	return Response{Status: http.StatusProcessing, Omitted: true}, nil
}

// afterError ends a run whose handler has left an error for the router to answer. The error goes back to the router,
// where earlier middlewares may still change it. So the middleware never sees the response of the first request, and
// stores the error if it can.
func (x *exchange) afterError(r *http.Request) (Response, error) {
	x.rec.leaveUnwritten()
	err, status := x.link.End.Err(), x.statedStatus()
	if x.isRoutersAnswer(r, status) {
		return Response{}, x.notRouted()
	}
	if x.Err() != nil || !x.mayBeAnswer(err, status) {
		return Response{}, handler.NotStored(x, x.op, err)
	}

	state := routerState{Unwritten: true, Status: x.link.End.Status}
	var whole bool
	state.Errors, whole = x.storeErrors()
	editable := x.redact != nil || x.beforeReplay != nil // they need a body
	var res Response
	var stores bool
	switch {
	case x.link.Render != nil && (!whole || editable || status == 0 && !x.op.RecordsContext(x, err)):
		state = routerState{Errors: state.Errors, Rendered: true}
		res, stores = x.renderCopy(err)
	case status != 0 && (whole || x.op.Guarantee() != idem.AtLeastOnce):
		res, stores = x.unwritten(status), x.isOutcomeWith(status, x.rec.sent)
	default: // without its identity, a second run answers better than the text of an error
		declared := whole || x.op.Guarantee() == idem.AtMostOnce || failure.Marked(err) == idem.KindDomain
		res = x.unwritten(cmp.Or(status, http.StatusInternalServerError))
		stores = declared && x.op.RecordsContext(x, err) && x.isOutcomeWith(cmp.Or(status, http.StatusBadRequest), x.rec.sent)
	}

	mayBeFinal := stores || x.link.Render == nil && status == 0
	if !whole && mayBeFinal && x.op.Guarantee() != idem.ExactlyOnce { // which can name no errors
		x.warnOnce(r, "a duplicate cannot get the handler's error of the type "+cmp.Or(outcome.ErrorType(err), "*errors.errorString")+
			" back as it was: if it is an answer, register it with idem.Replayable or idem.ReplayableSentinel")
	}
	switch {
	case !stores:
		return Response{}, handler.NotStored(x, x.op, err)
	case x.key == "":
		return Response{}, nil
	}
	res.Router = state.encode()
	return res, nil
}

// statedStatus returns the status that the router is going to answer the error with, or 0 if nobody has stated one.
func (x *exchange) statedStatus() int {
	end := x.link.End
	switch {
	case x.link.Errors != nil:
		return x.link.Errors.Status(end.Err())
	case end.Status >= http.StatusBadRequest:
		return end.Status
	}
	return 0
}

// mayBeAnswer reports whether an error with the stated status can be the outcome of the key.
func (x *exchange) mayBeAnswer(err error, status int) bool {
	switch {
	case failure.UnfinishedSteps(bridge.Of(x.op).MarkIfUnfinished(x, err)) != nil: // the status is that of only one step
		return false
	case status == http.StatusRequestTimeout: // it is that of a timeout, which does not know what the handler has done
		return false
	case x.op.Guarantee() == idem.ExactlyOnce && status == 0:
		return x.link.Render != nil && x.commitsClientErrors()
	case x.op.Guarantee() == idem.ExactlyOnce:
		return isClientError(status) && !x.failed(status)
	case status == 0 && x.op.Guarantee() == idem.AtLeastOnce && x.followsRun(): // the earlier run may be the cause
		return x.op.RecordsContext(x, err)
	}
	return isClientError(status) || x.classify(err) != idem.KindInfrastructure
}

func (x *exchange) followsRun() bool {
	attempt, ok := idem.FromContext(x)
	return ok && attempt.Number() > 1
}

// commitsClientErrors reports whether [WithRollback] commits a transaction after some status from 400 to 499.
func (c *config) commitsClientErrors() bool {
	for status := http.StatusBadRequest; isClientError(status); status++ {
		if !c.failed(status) {
			return true
		}
	}
	return false
}

func isClientError(status int) bool {
	return status >= http.StatusBadRequest && status < http.StatusInternalServerError
}

// unwritten returns the response to store for an error that the router answers in each replay.
func (x *exchange) unwritten(status int) Response {
	res := x.stored(&x.rec)
	res.Status = status
	res.Header.Del("Content-Encoding") // the middleware that has set it does not run in a replay
	return res
}

// renderCopy returns what the central error handler answers to err, and whether that is the outcome of the key.
func (x *exchange) renderCopy(err error) (res Response, stores bool) {
	rec := newRecorder(chain.Discard(x.rec.header.Clone()), x.maxResponse, true)
	rec.outer = x.rec.outer
	x.link.Render(&rec, err)
	rec.end()

	stores = x.isOutcomeWith(rec.status, rec.sent)
	if x.op.Guarantee() == idem.ExactlyOnce {
		stores = stores && isClientError(rec.status)
	}
	return x.stored(&rec), stores
}

// adoptEnd takes over what the adapter has reported about a response that the handler has written, or whose status the
// router has yet to write.
func (x *exchange) adoptEnd(r *http.Request) {
	end := x.link.End
	if x.rec.status == 0 && end.Status != 0 {
		x.rec.WriteHeader(end.Status)
		x.rec.leaveUnwritten()
	}

	switch err := end.Err(); {
	case err == nil || end.Notes:
	case x.op.Guarantee() == idem.ExactlyOnce && x.rec.status < http.StatusBadRequest: // it announces what is rolled back
		x.answer(&x.rec, r, err)
		x.link.Answered = true
	default:
		x.reported = err
	}
}

// routerState returns [Response].Router for a response that the handler has given.
func (x *exchange) routerState() []byte {
	if x.link == nil {
		return nil
	}
	state := routerState{Unwritten: x.rec.unwritten, Status: x.link.End.Status}
	state.Errors, _ = x.storeErrors()
	return state.encode()
}

// warnOnce logs a mistake in the set-up, unless it has been logged before. The text must contain no data.
func (c *config) warnOnce(r *http.Request, text string) {
	if _, logged := c.warned.LoadOrStore(text, true); !logged {
		c.logger.WarnContext(r.Context(), "idemhttp: "+text, "method", r.Method, "path", r.URL.Path)
	}
}
