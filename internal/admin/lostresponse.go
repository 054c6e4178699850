package admin

import "github.com/idem-go/idem/internal/format/outcome/envelope"

// If a handler's response is lost to a router's timeout or a hijacked connection, idemhttp stores a
// 1xx status in its place. Such a key is completed, but its retries receive a 409 rather than
// what's stored.

// statusOutcomeUnknown is the status that idemhttp stores if retries must receive outcome_unknown,
// usually because the handler didn't enlist a transaction.
const statusOutcomeUnknown = 100

// lostResponseStatus returns the status that stands in for a lost response, or 0 if o is any other
// outcome.
func lostResponseStatus(o *envelope.Outcome) int {
	if o.Name != httpResponseTypeName || o.Kind != envelope.Value {
		return 0
	}
	status := httpStatusOf(o)
	if status >= minStatus {
		return 0
	}
	return status
}

// LostResponse reports whether the key's outcome only stands in for an HTTP response that was lost.
// It's false for a record from a list.
func (r Record) LostResponse() bool { return r.Outcome != nil && r.Outcome.lostResponseStatus != 0 }

// ExplainLostResponse describes what a retry receives in place of a lost response, as a lowercase
// clause. It returns "" if no response was lost.
func (r Record) ExplainLostResponse() string {
	if !r.LostResponse() {
		return ""
	}
	code := "response_omitted"
	if r.Outcome.lostResponseStatus == statusOutcomeUnknown {
		code = "outcome_unknown"
	}

	const cause = "the response was lost to a timeout or a hijacked connection"
	retry := "a retry receives " + code + " without running the handler"
	if r.HasCommitMark {
		return "the transaction committed, but " + cause + ", so " + retry
	}
	return cause + ", so the handler may or may not have taken effect, and " + retry
}
