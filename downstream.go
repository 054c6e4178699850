package idem

import (
	"context"
	"strings"

	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outgoing"
)

// DownstreamKey returns a key to pass on to another service, such as a payment provider, which then
// recognises a repeated request. It is the same in each run of the function for the key, and
// different for other keys, scopes and operations. It has the form of a UUID. The purpose
// distinguishes several requests that one function makes, for example "charge" and "fee".
//
// All steps of a function get the same key for the same purpose. In code that may run inside a
// [Step], use [Attempt.StepKey].
//
// If two programs have operations with the same name and share an account at the other service,
// give the operations different key spaces; see [WithKeySpace].
func (a *Attempt) DownstreamKey(purpose string) string {
	if c := a.call(); a.step != "" && c.steps.sharePurpose(stepPath{a.run, a.step}, purpose) {
		c.reportOnce(a.run, engine.NoticeHazard, sharedPurposeText)
	}
	return identity.DownstreamKey(a.run.Key, purpose, nil)
}

const sharedPurposeText = "two steps have asked for a DownstreamKey with the same purpose, so a provider takes the second request " +
	"for a repetition of the first: use Attempt.StepKey, unless both steps mean the same request"

// StepKey is like [Attempt.DownstreamKey], but the key also depends on the step whose context was
// passed to [FromContext]. So two steps that make the same kind of request send different keys.
// Outside of steps, both methods return the same key.
//
// To compute the key of a step from outside of it, for example in a [ReconcileFunc], pass its name
// in steps. For a nested step, pass all names, outermost first.
func (a *Attempt) StepKey(purpose string, steps ...string) string {
	names, _ := identity.SplitParts(a.step)
	return identity.DownstreamKey(a.run.Key, purpose, append(names, steps...))
}

// ContextWithPurpose returns a context for one request of idem's clients for HTTP, gRPC and Connect.
// Inside a run, the client then sends [Attempt.StepKey] of the purpose, which is the same in each run.
// Outside of a run, it sends a random key, as it does without a purpose. A key that the request
// already has takes precedence.
//
// Give each request of a function or step its own purpose, such as "charge" or "fee". Without one,
// the client sends a new key in each run, and the other service acts each time; see [NoticeHazard].
// [Strict] refuses such a request.
func ContextWithPurpose(ctx context.Context, purpose string) context.Context {
	return outgoing.WithPurpose(ctx, strings.Clone(purpose))
}

const randomKeyText = "a client of idem sends a random key from inside a run, so the other service acts again in the next run: " +
	"pass the context of the request through idem.ContextWithPurpose"

// OutgoingKey implements [outgoing.Source].
func (c *call) OutgoingKey(ctx context.Context, purpose string) (string, error) {
	if !identity.Blank(purpose) {
		attempt, _ := FromContext(ctx)
		return attempt.StepKey(purpose), nil
	}
	if c.op.guarantee == AtMostOnce {
		return "", nil
	}
	return "", c.refuseIfStrict(ctx, randomKeyText)
}

// sharePurpose notes that the step p has used a purpose. It reports whether a step beside p has used
// it first.
func (s *steps) sharePurpose(p stepPath, purpose string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, used := s.purposes[purpose]
	if used && first.run == p.run {
		return !first.contains(p) && !p.contains(first)
	}

	if s.purposes == nil {
		s.purposes = map[string]stepPath{}
	}
	s.purposes[strings.Clone(purpose)] = p
	return false
}
