package idemmcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/errs"
)

// The answers in this file tell a model what has happened, and what to do.

func (p *protected) keyMissing() answer {
	return textAnswer("key_missing", fmt.Sprintf("Nothing was done, because the argument %s is missing. %s", p.keyArgument, p.keyDescription))
}

func (p *protected) keyInvalid(err error) answer {
	return textAnswer("key_invalid", fmt.Sprintf("Nothing was done, because the argument %s is invalid: %v.", p.keyArgument, err))
}

func forbidden() answer {
	return textAnswer("forbidden", "Nothing was done, because the server does not know who is calling.")
}

// noAnswer explains to the model why a call got neither the handler's answer nor a stored one.
func (p *protected) noAnswer(ctx context.Context, key string, err error) answer {
	e, ok := errs.As[*idem.Error](err)
	if !ok {
		return p.fault(ctx, key, err)
	}
	switch {
	case errors.Is(e.Reason, idem.ErrMismatch):
		return textAnswer("key_reused", fmt.Sprintf("Nothing was done, because this %s was used with other arguments. Use a new key for a new request. "+
			"To repeat the earlier request, send exactly its arguments.", p.keyArgument))
	case errors.Is(e.Reason, idem.ErrKeyExpired):
		return p.unavailable(ctx, key, "key_expired", err)
	case errors.Is(e.Reason, idem.ErrResultOmitted):
		return p.unavailable(ctx, key, "response_omitted", err)
	case errors.Is(e.Reason, idem.ErrUnreadable):
		return p.unavailable(ctx, key, "response_unreadable", err)
	}
	return p.unfinished(ctx, key, e)
}

// unavailable returns the answer for a call that was carried out before, and whose answer cannot be replayed.
func (p *protected) unavailable(ctx context.Context, key, code string, err error) answer {
	p.logger.WarnContext(ctx, "idemmcp: the stored answer is not available", "tool", p.name, "key", key, "error", err)
	return textAnswer(code, "This request was carried out before, and its answer is no longer available. Do not send it again. "+
		p.statusAdvice("if you need to know how it ended"))
}

// unfinished returns the answer for a call that has no outcome yet. It is also used if the
// handler made another call that has no outcome yet.
func (p *protected) unfinished(ctx context.Context, key string, e *idem.Error) answer {
	switch {
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown) && e.Final:
		return textAnswer("outcome_unknown", "This request may have taken effect: it was interrupted, and its outcome is unknown. "+
			p.statusAdvice("before you try again")+" Only if it has had no effect, send it as a new request, with a new key.")
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown), errors.Is(e.Reason, idem.ErrInProgress):
		return textAnswer("in_progress", fmt.Sprintf("This request is still being carried out. To get its answer, call again in %d seconds "+
			"with the same %s and the same arguments.", seconds(e.RetryAfter), p.keyArgument))
	case e.Retryable():
		p.logger.ErrorContext(ctx, "idemmcp: the request could not be finished; the client was told to retry", "tool", p.name, "key", key, "error", e)
		code := "store_unavailable"
		if errors.Is(e.Reason, idem.ErrLeaseLost) {
			code = "interrupted"
		}
		return textAnswer(code, fmt.Sprintf("The server could not finish this request. Call again in a few seconds "+
			"with the same %s and the same arguments.", p.keyArgument))
	}
	return p.fault(ctx, key, e)
}

// withoutInternals replaces the answer if the handler failed with an error of package idem, which
// came from a call inside the handler. The client must not see the text of that error.
func (p *protected) withoutInternals(ctx context.Context, key string, a answer) answer {
	if e, nested := errs.As[*idem.Error](a.failure); nested {
		a.Result, a.Error = p.unfinished(ctx, key, e).Result, nil
	}
	return a
}

// fault returns the answer for a call that failed because of a mistake in the server.
func (p *protected) fault(ctx context.Context, key string, err error) answer {
	p.logger.ErrorContext(ctx, "idemmcp: the request failed because of a fault in the server", "tool", p.name, "key", key, "error", err)
	return textAnswer("misconfigured", "The request failed because of a fault in the server. Calling again does not help.")
}

// replay returns the stored answer, with the mark of a replay.
func (p *protected) replay(ctx context.Context, key string, stored []byte) (a answer) {
	if err := json.Unmarshal(stored, &a); err != nil || a.Result == nil && a.Error == nil {
		return p.noAnswer(ctx, key, &idem.Error{Reason: idem.ErrUnreadable, Err: err})
	}
	if err := p.output.check(a.Output); err != nil { // the SDK would answer with an error of the protocol
		return p.unavailable(ctx, key, "response_unreadable", fmt.Errorf("the stored output no longer fits the schema of the tool: %w", err))
	}
	if a.Result != nil {
		if a.Result.Meta == nil {
			a.Result.Meta = mcp.Meta{}
		}
		a.Result.Meta[replayedEntry] = true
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
