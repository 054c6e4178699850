package idemotel

import (
	"errors"

	"go.opentelemetry.io/otel/attribute"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/errs"
)

// refusals maps each reason why a call has no result to the value of the attribute idem.outcome.
var refusals = []struct {
	reason error
	name   string
}{
	{idem.ErrInProgress, "in_progress"},
	{idem.ErrOutcomeUnknown, "unknown"},
	{idem.ErrMismatch, "mismatch"},
	{idem.ErrStore, "store_error"},
	{idem.ErrKeyExpired, "key_expired"},
	{idem.ErrResultOmitted, "result_omitted"},
	{idem.ErrUnreadable, "unreadable"},
}

// outcomeOf returns how a call ended, and the attribute error.type if it failed.
func outcomeOf(info idem.Info, err error) (outcome string, failure attribute.KeyValue) {
	if info.Ran {
		return ran(err)
	}
	if replayed, ok := errs.As[*idem.ReplayedError](err); ok {
		return "replayed", errorTypeKey.String(replayed.Name)
	}
	if refused, ok := errs.As[*idem.Error](err); ok {
		name := refusalOf(refused)
		return name, errorTypeKey.String(name)
	}
	switch {
	case info.Replayed:
		return "replayed", failure
	case err == nil: // the call did not return
		return "panicked", errorTypeKey.String("panicked")
	}
	return ran(err) // the database refused what the function wrote
}

func ran(err error) (outcome string, failure attribute.KeyValue) {
	if err != nil {
		failure = errorTypeOf(err)
	}
	return "ran", failure
}

func refusalOf(e *idem.Error) string {
	if errors.Is(e.Reason, idem.ErrOutcomeUnknown) && e.RetryAfter > 0 {
		return "in_progress" // another call runs the key under AtMostOnce, or a commit is not confirmed yet
	}
	for _, r := range refusals {
		if errors.Is(e.Reason, r.reason) {
			return r.name
		}
	}
	return "misuse"
}
