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

func (p *protectedTool) keyMissingAnswer() answer {
	return errorAnswer("key_missing", fmt.Sprintf("Nothing was done, because the argument %s is missing. %s", p.keyArgument, p.keyDescription))
}

func (p *protectedTool) keyInvalidAnswer(err error) answer {
	return errorAnswer("key_invalid", fmt.Sprintf("Nothing was done, because the argument %s is invalid: %v.", p.keyArgument, err))
}

func forbiddenAnswer() answer {
	return errorAnswer("forbidden", "Nothing was done, because the server does not know who is calling.")
}

// answerForError explains to the model why a call got neither the handler's answer nor a stored one.
func (p *protectedTool) answerForError(ctx context.Context, key string, err error) answer {
	e, ok := errs.As[*idem.Error](err)
	if !ok {
		return p.serverFaultAnswer(ctx, key, err)
	}
	switch {
	case errors.Is(e.Reason, idem.ErrMismatch):
		return errorAnswer("key_reused", fmt.Sprintf("Nothing was done, because this %s was used with other arguments. Use a new key for a new request. "+
			"To repeat the earlier request, send exactly its arguments.", p.keyArgument))
	case errors.Is(e.Reason, idem.ErrKeyExpired):
		return p.cannotReplayAnswer(ctx, key, "key_expired", err)
	case errors.Is(e.Reason, idem.ErrResultOmitted):
		return p.cannotReplayAnswer(ctx, key, "response_omitted", err)
	case errors.Is(e.Reason, idem.ErrUnreadable):
		return p.cannotReplayAnswer(ctx, key, "response_unreadable", err)
	}
	return p.unfinishedAnswer(ctx, key, e)
}

// cannotReplayAnswer returns the answer for a call that was carried out before, and whose answer cannot be replayed.
func (p *protectedTool) cannotReplayAnswer(ctx context.Context, key, code string, err error) answer {
	p.logger.WarnContext(ctx, "idemmcp: the stored answer is not available", "tool", p.name, "key", key, "error", err)
	return errorAnswer(code, "This request was carried out before, and its answer is no longer available. Do not send it again. "+
		p.statusAdvice("if you need to know how it ended"))
}

// unfinishedAnswer returns the answer for a call that has no outcome yet. It is also used if the
// handler made another call that has no outcome yet.
func (p *protectedTool) unfinishedAnswer(ctx context.Context, key string, e *idem.Error) answer {
	switch {
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown) && e.Final:
		return errorAnswer("outcome_unknown", "This request may have taken effect: it was interrupted, and its outcome is unknown. "+
			p.statusAdvice("before you try again")+" Only if it has had no effect, send it as a new request, with a new key.")
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown), errors.Is(e.Reason, idem.ErrInProgress):
		return errorAnswer("in_progress", fmt.Sprintf("This request is still being carried out. To get its answer, call again in %d seconds "+
			"with the same %s and the same arguments.", ceilSeconds(e.RetryAfter), p.keyArgument))
	case e.Retryable():
		p.logger.ErrorContext(ctx, "idemmcp: the request could not be finished; the client was told to retry", "tool", p.name, "key", key, "error", e)
		code := "store_unavailable"
		if errors.Is(e.Reason, idem.ErrLeaseLost) {
			code = "interrupted"
		}
		return errorAnswer(code, fmt.Sprintf("The server could not finish this request. Call again in a few seconds "+
			"with the same %s and the same arguments.", p.keyArgument))
	}
	return p.serverFaultAnswer(ctx, key, e)
}

// hideInternalError replaces the answer if the handler failed with an error of package idem, which
// came from a call inside the handler. The client must not see the text of that error.
func (p *protectedTool) hideInternalError(ctx context.Context, key string, a answer) answer {
	if e, nested := errs.As[*idem.Error](a.failure); nested {
		a.Result, a.Error = p.unfinishedAnswer(ctx, key, e).Result, nil
	}
	return a
}

// serverFaultAnswer returns the answer for a call that failed because of a mistake in the server.
func (p *protectedTool) serverFaultAnswer(ctx context.Context, key string, err error) answer {
	p.logger.ErrorContext(ctx, "idemmcp: the request failed because of a fault in the server", "tool", p.name, "key", key, "error", err)
	return errorAnswer("misconfigured", "The request failed because of a fault in the server. Calling again does not help.")
}

// replayAnswer returns the stored answer, with the mark of a replay.
func (p *protectedTool) replayAnswer(ctx context.Context, key string, stored []byte) (a answer) {
	if err := json.Unmarshal(stored, &a); err != nil || a.Result == nil && a.Error == nil {
		return p.answerForError(ctx, key, &idem.Error{Reason: idem.ErrUnreadable, Err: err})
	}
	if err := p.output.check(a.Output); err != nil { // the SDK would respond with a protocol error
		return p.cannotReplayAnswer(ctx, key, "response_unreadable", fmt.Errorf("the stored output no longer fits the schema of the tool: %w", err))
	}
	if a.Result != nil {
		if a.Result.Meta == nil {
			a.Result.Meta = mcp.Meta{}
		}
		a.Result.Meta[metaReplayedKey] = true
	}
	return a
}

// statusAdvice tells the model how to find out what has happened.
func (p *protectedTool) statusAdvice(when string) string {
	if p.statusTool == "" {
		return "Find out what has happened " + when + "."
	}
	return "Call " + p.statusTool + " " + when + "."
}

// ceilSeconds returns d in seconds, rounded up, and at least 1.
func ceilSeconds(d time.Duration) int64 { return max(1, int64((d+time.Second-1)/time.Second)) }
