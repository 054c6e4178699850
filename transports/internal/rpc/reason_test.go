package rpc

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/suites/refusals"
)

// describingProtocol turns a status into an error that shows everything in it.
type describingProtocol struct{ Protocol[any, any] }

func (describingProtocol) Status(error) *statuspb.Status { return nil }

func (describingProtocol) Error(s *statuspb.Status) error {
	var info errdetails.ErrorInfo
	var retry errdetails.RetryInfo
	for _, d := range s.GetDetails() {
		_, _ = d.UnmarshalTo(&info), d.UnmarshalTo(&retry) // each detail is one or the other
	}
	return fmt.Errorf("%v %s %v, retry in %v, %q", code.Code(s.GetCode()), info.GetReason(), info.GetMetadata(),
		retry.GetRetryDelay().AsDuration(), s.GetMessage())
}

func interceptorWithLogger(logger *slog.Logger) *Interceptor[any, any] {
	return &Interceptor[any, any]{Logger: logger, publicPackage: "idemgrpc", protocol: describingProtocol{}}
}

func TestEveryReasonHasItsRecordedResponse(t *testing.T) {
	t.Parallel()
	refusals.Check(t, "testdata/refusals/method.txt", func(logger *slog.Logger, err error) string {
		return interceptorWithLogger(logger).errorForClient(t.Context(), "k", err).Error()
	})
}

func TestEveryReasonOfANestedCallHasItsRecordedResponse(t *testing.T) {
	t.Parallel()
	refusals.Check(t, "testdata/refusals/nested.txt", func(logger *slog.Logger, err error) string {
		return interceptorWithLogger(logger).toHandlerResult(nil, err).clientErr.Error()
	})
}

func TestStatusEndsWithItsDetail(t *testing.T) {
	t.Parallel()
	if got, want := newStatus(KeyInvalid, "send only one key").GetMessage(), newStatus(KeyInvalid, "").GetMessage()+"; send only one key"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClientCanTellWhetherAnUnknownOutcomeIsFinal(t *testing.T) {
	t.Parallel()
	for reason, want := range map[Reason]bool{OutcomeUnknown: true, OutcomePending: false} {
		if got := ReasonOf(newStatus(reason, "")); got == nil || !errors.Is(got, idem.ErrOutcomeUnknown) || got.Final != want {
			t.Errorf("%s: got %#v, want ErrOutcomeUnknown with Final set to %t", reason, got, want)
		}
	}
}
