package idem

import (
	"context"
	"errors"

	"github.com/idem-go/idem/internal/engine"
)

// Strict makes the safe choices that are not the defaults of [NewOperation]. An operation from [New] has it already, and
// is called strict. The option works under all guarantees, its place among the options does not matter, and adding or
// removing it changes no stored key.
//
// A strict operation
//
//   - stores a failure only if the program has marked, classified or registered it as permanent. Every other error is
//     transient, as with [ReplayableOnly];
//   - has [WithStrictResults] and [WithDeadLetterInput].
//
// It rejects four unsafe patterns with [ErrConfig], whose text says what to write instead:
//
//   - a middleware or interceptor that has neither WithPrincipal nor WithoutPrincipal, when it is built;
//   - [WithReconcile] without [WithReconcileAfter], when the options are applied;
//   - a call of this operation that shares its key between the principals of the calls around it, before the call
//     runs or is stored; see [WithOuterScope] and [WithUniqueKeys];
//   - a request of idem's clients that would carry a random key out of a run of this operation, before it is sent;
//     see [ContextWithPurpose]. AtMostOnce and [AfterCommit] allow it, because they run nothing again.
//
// The last two do not undo what the function around them has already done. The list will not grow: every other
// hazard is only reported, with [NoticeHazard].
//
// A middleware with WithWebhook needs no principal. An MCP tool cannot know at the start whether
// requests will have a user, so it rejects each request over HTTP that has no principal. A tool's
// result with IsError counts as a permanent failure, but under AtLeastOnce it is not stored in a
// later run.
//
// A nested call is rejected only if a call around it has a principal or a scope, it has no scope at
// all, and its key neither comes from [Attempt.StepKey] nor has such a scope as a part of
// [JoinKey]. Strict does not compare inputs; see [WithFingerprint].
func Strict() OperationOption {
	return operationOnlyOption(func(op *Operation) error {
		op.defaults.strict = true
		op.defaults.strictResults = true
		op.defaults.keepsDeadLetters = true
		return nil
	})
}

// refuseIfStrict reports a hazard, and returns an error if the operation is strict. A refusal is reported too, because the
// program may ignore the error.
func (c *call) refuseIfStrict(ctx context.Context, hazard string) error {
	c.reportOnce(ctx, engine.NoticeHazard, hazard)
	if !c.settings.strict {
		return nil
	}
	return c.newError(ErrConfig, errors.New("idem.New and Strict refuse this: "+hazard))
}
