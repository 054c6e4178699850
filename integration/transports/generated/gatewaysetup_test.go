package generated_test

import (
	"context"
	"net/http"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem/transports/idemgrpc"
)

// newGateway returns a grpc-gateway that forwards idempotency keys. The manual has readers copy it,
// along with writeError, and register it with pb.RegisterPaymentsHandler(ctx, gateway, conn).
func newGateway() *runtime.ServeMux {
	return runtime.NewServeMux(
		runtime.WithIncomingHeaderMatcher(func(name string) (string, bool) {
			if strings.EqualFold(name, "Idempotency-Key") {
				return idemgrpc.KeyEntry, true
			}
			return runtime.DefaultHeaderMatcher(name)
		}),
		runtime.WithOutgoingHeaderMatcher(func(name string) (string, bool) {
			if name == idemgrpc.ReplayedEntry {
				return "Idempotency-Replayed", true
			}
			return runtime.MetadataHeaderPrefix + name, true
		}),
		runtime.WithErrorHandler(writeError),
	)
}

// writeError keeps HTTP clients from mistaking an unfinished call for a failed one.
func writeError(
	ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler,
	w http.ResponseWriter, r *http.Request, err error,
) {
	for _, detail := range status.Convert(err).Details() {
		info, ok := detail.(*errdetails.ErrorInfo)
		if !ok || info.GetDomain() != idemgrpc.Domain {
			continue
		}
		switch idemgrpc.Reason(info.GetReason()) {
		case idemgrpc.InProgress, idemgrpc.OutcomePending:
			w.Header().Set("Retry-After", "1")
		case idemgrpc.OutcomeUnknown:
			err = &runtime.HTTPStatusError{HTTPStatus: http.StatusInternalServerError, Err: err}
		default: // the other reasons keep the gateway's usual response
		}
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, err)
}
