package idemmcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/errs"
)

// The answers in this file tell a model what has happened, and what to do.

func (p *protected) keyMissing() answer {
	return textAnswer(fmt.Sprintf("Nothing was done, because the argument %s is missing. %s", p.keyArgument, p.keyDescription))
}

func (p *protected) keyInvalid(err error) answer {
	return textAnswer(fmt.Sprintf("Nothing was done, because the argument %s is invalid: %v.", p.keyArgument, err))
}

func forbidden() answer {
	return textAnswer("Nothing was done, because the server does not know who is calling.")
}

// noAnswer explains to the model why a call got neither the handler's answer nor a stored one.
func (p *protected) noAnswer(ctx context.Context, err error) answer {
	e, ok := errs.As[*idem.Error](err)
	if !ok {
		return p.fault(ctx, err)
	}
	switch {
	case errors.Is(e.Reason, idem.ErrMismatch):
		return textAnswer(fmt.Sprintf("Nothing was done, because this %s was used with other arguments. Use a new key for a new request. "+
			"To repeat the earlier request, send exactly its arguments.", p.keyArgument))
	case errors.Is(e.Reason, idem.ErrKeyExpired), errors.Is(e.Reason, idem.ErrResultOmitted), errors.Is(e.Reason, idem.ErrUnreadable):
		p.logger.WarnContext(ctx, "idemmcp: the stored answer is not available", "tool", p.name, "error", err)
		return textAnswer("This request was carried out before, and its answer is no longer available. Do not send it again. " +
			p.statusAdvice("if you need to know how it ended"))
	}
	return p.unfinished(ctx, e)
}

// unfinished returns the answer for a call that has no outcome yet. It is also used if the
// handler made another call that has no outcome yet.
func (p *protected) unfinished(ctx context.Context, e *idem.Error) answer {
	switch {
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown) && e.Final:
		return textAnswer("This request may have taken effect: it was interrupted, and its outcome is unknown. " +
			p.statusAdvice("before you try again") + " Only if it has had no effect, send it as a new request, with a new key.")
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown), errors.Is(e.Reason, idem.ErrInProgress):
		return textAnswer(fmt.Sprintf("This request is still being carried out. To get its answer, call again in %d seconds "+
			"with the same %s and the same arguments.", seconds(e.RetryAfter), p.keyArgument))
	case e.Retryable():
		p.logger.ErrorContext(ctx, "idemmcp: the request could not be finished; the client was told to retry", "tool", p.name, "error", e)
		return textAnswer(fmt.Sprintf("The server could not finish this request. Call again in a few seconds "+
			"with the same %s and the same arguments.", p.keyArgument))
	}
	return p.fault(ctx, e)
}

// withoutInternals replaces the answer if the handler failed with an error of package idem, which
// came from a call inside the handler. The client must not see the text of that error.
func (p *protected) withoutInternals(ctx context.Context, a answer) answer {
	if e, nested := errs.As[*idem.Error](a.failure); nested {
		a.Result, a.Error = p.unfinished(ctx, e).Result, nil
	}
	return a
}

// fault returns the answer for a call that failed because of a mistake in the server.
func (p *protected) fault(ctx context.Context, err error) answer {
	p.logger.ErrorContext(ctx, "idemmcp: the request failed because of a fault in the server", "tool", p.name, "error", err)
	return textAnswer("The request failed because of a fault in the server. Calling again does not help.")
}

// replay returns the stored answer.
func (p *protected) replay(ctx context.Context, stored []byte) (a answer) {
	if err := json.Unmarshal(stored, &a); err != nil || a.Result == nil && a.Error == nil {
		return p.noAnswer(ctx, &idem.Error{Reason: idem.ErrUnreadable, Err: err})
	}
	return a
}

// statusAdvice tells the model how to find out what has happened.
func (p *protected) statusAdvice(when string) string {
	if p.statusTool == "" {
		return "Find out what has happened " + when + "."
	}
	return "Call " + p.statusTool + " " + when + "."
}

// seconds returns d in seconds, rounded up, and at least 1.
func seconds(d time.Duration) int64 { return max(1, int64((d+time.Second-1)/time.Second)) }
