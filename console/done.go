package console

import (
	"net/url"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
)

// These select messages in successMessageByAction that are more specific than their action's.
const (
	unsentJobDeletedMessageKey = "forget-unsent"
	continuedMessageKey        = "continued"
	needsClientMessageKey      = "needs-client"
)

const stepRecordedMessage = "Step recorded. If the call's outcome is unknown, it stays stopped until you continue it below."

// successMessageByAction contains the messages that are shown after a change, by action.
var successMessageByAction = map[string]string{
	actionSucceeded: "Result recorded. Retries receive it without running the function, so check whether your own data needs updating.",
	actionFailed:    "Failure recorded. Retries receive it without running the function, so check whether your own data needs updating.",
	actionResponse:  "Response recorded. Retries receive it without running the handler, so check whether your own data needs updating.",
	actionNotRun:    "Recorded as not run. Nothing runs until a client retries or, for a resumable call or job that had no outcome, Resume picks it up.",
	actionForget: "Record deleted. The next call runs the function again. Programs with a local cache may return the old outcome for up to " +
		idem.LocalCacheAge.String() + ".",
	actionStepSucceeded:        stepRecordedMessage,
	actionStepFailed:           stepRecordedMessage,
	continuedMessageKey:        "The call continues when Resume picks it up or a client retries. Reload this page to see how it ends.",
	needsClientMessageKey:      admin.ClientMustRetry,
	unsentJobDeletedMessageKey: "Deleted the job and its input. The job will never run again.",
	actionRetry:                "The job is now due and will run when Resume picks it up.",
}

// doneQuery returns the part of a record's URL that confirms a change. after is the record as it was
// read right afterward.
func doneQuery(f changeForm, before, after *admin.Record) string {
	message := f.Action
	if (f.Action == actionNotRun || f.Action == actionContinue) && before.HasProgress() {
		message = continuedMessageKey
		if before.NeedsClient() {
			message = needsClientMessageKey
		}
	}
	query := url.Values{"done": {message}}

	// Unless the change stored an outcome, a run may already have followed it.
	storesOutcome := f.Action == actionSucceeded || f.Action == actionFailed || f.Action == actionResponse
	if storesOutcome || after.Status.Open() && after.Attempt == before.Attempt {
		query.Set("at", stateOf(after))
	}
	return query.Encode()
}

// doneMessage returns the confirmation that a record's URL asks for, as long as that's still true.
func doneMessage(query url.Values, r *admin.Record) string {
	message := successMessageByAction[query.Get("done")]
	if message != "" && query.Get("at") != stateOf(r) {
		return "Your change was saved, and the record has changed again since. This is its current state."
	}
	return message
}

func stateOf(r *admin.Record) string { return strconv.FormatInt(r.Fence, 10) + "." + string(r.Status) }

// dueMessage reports how many jobs a bulk change made due, if the URL says that one just did. isGood
// is false if it changed none.
func dueMessage(query url.Values) (message string, isGood bool) {
	switch n, err := strconv.Atoi(query.Get("due")); {
	case err != nil || n < 0:
		return "", false
	case n == 0:
		return "Nothing was changed. These jobs were already retried, or can't be retried together.", false
	default:
		return "Jobs now due: " + humanize.Comma(int64(n)) + ". They'll run when Resume picks them up.", true
	}
}
