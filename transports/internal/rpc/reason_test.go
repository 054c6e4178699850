package rpc

import (
	"fmt"
	"log/slog"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"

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
	return &Interceptor[any, any]{Config: Config[any]{Logger: logger}, publicPackage: "idemgrpc", protocol: describingProtocol{}}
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
