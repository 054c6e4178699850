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

// This file decides what is stored if a router's adapter reports that the recorder does not have the whole response.

const (
	handlerAbandonedText = "timeout middleware responded while the handler was still running, so the handler's outcome is lost"
	handlerAbandonedHint = "add the timeout middleware before idem's, or set a timeout inside the handler"
	responseLostText     = "outer timeout middleware overwrote the handler's response, so a retry may receive response_omitted"
	responseLostHint     = "set a timeout inside the handler instead"
)

var (
	errHandlerAbandoned = errors.New(handlerAbandonedText + "; " + handlerAbandonedHint)
	errResponseLost     = errors.New(responseLostText + "; " + responseLostHint)
)

// finishAfterTimeout ends a run in which a timeout middleware has already responded to the client.
func (x *handlerRun) finishAfterTimeout(r *http.Request) (Response, error) {
	end := x.adapterLink.End
	if end.Fate == chain.Abandoned {
		x.rec.endRecording()
		x.warnOnce(r, handlerAbandonedText, handlerAbandonedHint)
		bridge.Of(x.op).Abandon(x)
		return Response{}, handler.NotStored(x, x.op, errHandlerAbandoned)
	}

	x.rec.endWithoutSending()
	x.warnOnce(r, responseLostText, responseLostHint)
	if end.Err() != nil || x.Err() != nil || x.op.Guarantee() == idem.ExactlyOnce {
		return Response{}, handler.NotStored(x, x.op, cmp.Or(end.Err(), errResponseLost))
	}
	return Response{Status: http.StatusProcessing, Omitted: true}, nil
}

// finishAfterRouterError ends a run whose handler has returned an error for the router to render. The error goes back to the
// router, where earlier middlewares may still change it. So this package never sees the response that the first client gets. It
// stores the error instead, if the error can be restored for a replay.
func (x *handlerRun) finishAfterRouterError(r *http.Request) (Response, error) {
	x.rec.endWithoutSending()
	err, status := x.adapterLink.End.Err(), x.routerErrorStatus()
	if x.isUnroutedStatus(r, status) {
		return Response{}, x.releaseUnroutedKey()
	}
	if x.Err() != nil || !x.errorMayBeOutcome(err, status) {
		return Response{}, handler.NotStored(x, x.op, err)
	}

	state := routerState{Unwritten: true, Status: x.adapterLink.End.Status}
	var lossless bool
	state.Errors, lossless = x.encodeRouterErrors()
	editable := x.redact != nil || x.beforeReplay != nil // the functions of WithRedact and WithBeforeReplay need a body
	var res Response
	var stores bool
	switch {
	case x.adapterLink.Render != nil && (!lossless || editable || status == 0 && !x.op.RecordsContext(x, err)):
		state = routerState{Errors: state.Errors, Rendered: true}
		res, stores = x.renderErrorForStorage(err)
	case status != 0 && (lossless || x.op.Guarantee() != idem.AtLeastOnce):
		res, stores = x.bodylessResponse(status), x.shouldStoreStatus(status, x.rec.headerAtStatus)
	default: // if the error cannot be restored exactly, running the handler again is better than replaying its text
		declared := lossless || x.op.Guarantee() == idem.AtMostOnce || failure.Marked(err) == idem.KindDomain
		res = x.bodylessResponse(cmp.Or(status, http.StatusInternalServerError))
		stores = declared && x.op.RecordsContext(x, err) && x.shouldStoreStatus(cmp.Or(status, http.StatusBadRequest), x.rec.headerAtStatus)
	}

	mayBeFinal := stores || x.adapterLink.Render == nil && status == 0
	if !lossless && mayBeFinal && x.op.Guarantee() != idem.ExactlyOnce { // an ExactlyOnce operation cannot register errors
		x.warnOnce(r, "cannot replay the handler's "+cmp.Or(outcome.ErrorType(err), "*errors.errorString")+" error unchanged",
			"if the error is a final result, register it with idem.Replayable or idem.ReplayableSentinel")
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

// routerErrorStatus returns the status with which the router is going to respond to the error, or 0 if that is not known.
func (x *handlerRun) routerErrorStatus() int {
	end := x.adapterLink.End
	switch {
	case x.adapterLink.Errors != nil:
		return x.adapterLink.Errors.Status(end.Err())
	case end.Status >= http.StatusBadRequest:
		return end.Status
	}
	return 0
}

// errorMayBeOutcome reports whether an error with the given status can be stored as the outcome of the key.
func (x *handlerRun) errorMayBeOutcome(err error, status int) bool {
	switch {
	case failure.UnfinishedSteps(bridge.Of(x.op).MarkIfUnfinished(x, err)) != nil: // the status describes only the failed step
		return false
	case status == http.StatusRequestTimeout: // a timeout middleware sends this status without knowing what the handler has done
		return false
	case x.op.Guarantee() == idem.ExactlyOnce && status == 0:
		return x.adapterLink.Render != nil && x.commitsClientErrors()
	case x.op.Guarantee() == idem.ExactlyOnce:
		return isClientError(status) && !x.isRollbackStatus(status)
	case status == 0 && x.op.Guarantee() == idem.AtLeastOnce && x.isRetryAttempt(): // an earlier run may have caused the error
		return x.op.RecordsContext(x, err)
	}
	return isClientError(status) || x.classify(err) != idem.KindInfrastructure
}

func (x *handlerRun) isRetryAttempt() bool {
	attempt, ok := idem.FromContext(x)
	return ok && attempt.Number() > 1
}

// commitsClientErrors reports whether [WithRollback] commits a transaction after some status from 400 to 499.
func (c *config) commitsClientErrors() bool {
	for status := http.StatusBadRequest; isClientError(status); status++ {
		if !c.isRollbackStatus(status) {
			return true
		}
	}
	return false
}

func isClientError(status int) bool {
	return status >= http.StatusBadRequest && status < http.StatusInternalServerError
}

// bodylessResponse returns the response to store for an error that the router renders again in each replay.
func (x *handlerRun) bodylessResponse(status int) Response {
	res := x.storableResponse(&x.rec)
	res.Status = status
	res.Header.Del("Content-Encoding") // the middleware that has set it does not run in a replay
	return res
}

// renderErrorForStorage renders err with the router's central error handler, without sending it. stores reports whether that
// response is the outcome of the key.
func (x *handlerRun) renderErrorForStorage(err error) (res Response, stores bool) {
	rec := newRecorder(chain.Discard(x.rec.header.Clone()), x.maxResponse, true)
	rec.headerBeforeHandler = x.rec.headerBeforeHandler
	x.adapterLink.Render(&rec, err)
	rec.endRecording()

	stores = x.shouldStoreStatus(rec.status, rec.headerAtStatus)
	if x.op.Guarantee() == idem.ExactlyOnce {
		stores = stores && isClientError(rec.status)
	}
	return x.storableResponse(&rec), stores
}

// applyAdapterResult applies the status and the error that the router's adapter has reported. It is for a response that the handler
// has written, or whose status the router has yet to write.
func (x *handlerRun) applyAdapterResult(r *http.Request) {
	end := x.adapterLink.End
	if x.rec.status == 0 && end.Status != 0 {
		x.rec.WriteHeader(end.Status)
		x.rec.endWithoutSending()
	}

	switch err := end.Err(); {
	case err == nil || end.Notes:
	case x.op.Guarantee() == idem.ExactlyOnce && x.rec.status < http.StatusBadRequest: // the response announces a success that is rolled back
		x.writeFailure(&x.rec, r, err)
		x.adapterLink.Answered = true
	default:
		x.reportedErr = err
	}
}

// encodeRouterState returns the value of [Response].Router for a response that the handler has written.
func (x *handlerRun) encodeRouterState() []byte {
	if x.adapterLink == nil {
		return nil
	}
	state := routerState{Unwritten: x.rec.routerSendsResponse, Status: x.adapterLink.End.Status}
	state.Errors, _ = x.encodeRouterErrors()
	return state.encode()
}

// warnOnce logs a mistake in the set-up, unless it has been logged before. The text must contain no data.
func (c *config) warnOnce(r *http.Request, text, hint string) {
	if _, logged := c.loggedWarnings.LoadOrStore(text, true); !logged {
		c.logger.WarnContext(r.Context(), "idemhttp: "+text, "method", r.Method, "path", r.URL.Path, "hint", hint)
	}
}
