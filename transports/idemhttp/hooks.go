package idemhttp

import (
	"net/http"

	"github.com/idem-go/idem"
)

// Protects reports whether the middleware is recording the response, which it doesn't do for
// requests such as GETs. It's intended for router adapters, which should pass the w and r that they
// received from the middleware.
func Protects(w http.ResponseWriter, r *http.Request) bool {
	return handlerRunFor(w, r).isRecording
}

// ReportError tells the middleware that the handler failed with err and that the router will write
// the response. A handler can also call it before it reports an error with a status below 400.
//
// What happens next depends on the response's status. A 4xx status is handled as usual. Any other
// status rolls back the transaction, and the response to a transient error isn't stored.
//
// If nothing is written to w, nothing is stored or sent, so the adapter must make sure that the
// client receives an error.
func ReportError(w http.ResponseWriter, r *http.Request, err error) {
	handlerRunFor(w, r).reportedErr = err
}

// DoNotRepeat tells the middleware that the handler can't run twice for this request. If an
// ExactlyOnce transaction hits a conflict, the client receives 503 with Retry-After instead.
func DoNotRepeat(w http.ResponseWriter, r *http.Request) {
	handlerRunFor(w, r).rerunForbidden = true
}

// reportedErrPreventsStoring reports whether the error passed to [ReportError] overrides a status
// that would otherwise be stored. It never overrides a 4xx.
func (x *handlerRun) reportedErrPreventsStoring() bool {
	if x.reportedErr == nil || isClientError(x.rec.status) {
		return false
	}
	return x.op.Guarantee() == idem.ExactlyOnce || x.classify(x.reportedErr) == idem.KindInfrastructure
}
