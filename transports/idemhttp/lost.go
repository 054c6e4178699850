package idemhttp

import (
	"net/http"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/transportkit"
	"github.com/idem-go/idem/transports/internal/handler"
)

// A response is lost if the handler hijacks the connection, or if a router's timeout overwrites
// what the handler sent. A 1xx status then stands in for it, since no real response can end with
// one.

// statusOutcomeUnknown is stored if a handler under WithOwnTransaction lost its response, and the
// commit mark can't take its place. The value is part of the stored format, and internal/admin
// reads it too. Releases that don't know it treat it like any other 1xx status, so they don't run
// the handler either.
const statusOutcomeUnknown = http.StatusContinue

func isLost(res Response) bool { return res.Status < http.StatusOK }

// deferToCommitMark returns what to store for a lost response. Under WithOwnTransaction,
// response_omitted tells the client that its transaction committed, which only the commit mark can
// prove.
func (x *handlerRun) deferToCommitMark(placeholder Response) Response {
	markIsExpected, markSuffices := transportkit.CommitMark(x)
	switch {
	case markSuffices:
		// With nothing stored, the retry looks for the mark. Failing the run would do that too, but
		// the jobs that the transaction enqueued wouldn't start.
		attempt, _ := idem.FromContext(x)
		_ = attempt.DoNotRecord() // cannot fail during the run
	case markIsExpected:
		// The handler may have failed before Enlist, but it may also have succeeded without calling
		// it, or used Attempt.Retain to keep its key for longer. Storing nothing could then repeat
		// its writes.
		placeholder.Status = statusOutcomeUnknown
	}
	return placeholder
}

// refusalForLostResponse returns what a duplicate receives in place of a lost response.
func refusalForLostResponse(placeholder Response) *refusal {
	if placeholder.Status == statusOutcomeUnknown {
		return newRefusal(handler.Refusal{Reason: handler.OutcomeUnknown})
	}
	return newRefusal(handler.Refusal{Reason: handler.ResponseOmitted})
}
