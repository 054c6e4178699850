package connect_test

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// answerAfterResolving records the outcome of a call that timed out, and retries that call.
func answerAfterResolving(t *testing.T, v version, outcome idem.Outcome) answer {
	t.Helper()
	op := operation(t, idem.AtMostOnce)
	s := serve(t, v, op)
	s.handle = answering("", context.DeadlineExceeded)
	s.call("k", "500")
	testenv.Must(t, op.Resolve(t.Context(), "k", outcome, v.keyOptions(unary)...))
	return s.call("k", "500")
}

func TestRetryGetsTheAnswerThatWasRecorded(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		if a := answerAfterResolving(t, v, idem.Succeeded(response("booked"))); a.body != "booked" || !a.replayed {
			t.Errorf("got %+v, want a replay of the message", a)
		}
		if a := answerAfterResolving(t, v, idem.Failed(v.newError(codes.NotFound, "no card", nil))); a.status.Code() != codes.NotFound || !a.replayed {
			t.Errorf("got %+v, want a replay of the error", a)
		}
	})
}
