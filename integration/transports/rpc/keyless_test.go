package rpc_test

import (
	"context"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestCallWithoutAKeyIsNotToldToRetryAfterALostCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lossy := faults.Inject(allstores.Open(t, testenv.SQLite), func(faults.Call) faults.CallFault { return faults.CallFault{After: true} })
		protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unary: operation(t, lossy, idem.ExactlyOnce)},
			idemgrpc.WithOptionalKey(), idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(quiet))
		testenv.Must(t, err)

		_, err = protect(t.Context(), request("500"), &grpc.UnaryServerInfo{FullMethod: unary},
			func(context.Context, any) (any, error) { return response("booked"), nil })
		answer{status: status.Convert(err)}.wantProblem(t, codes.FailedPrecondition, idemgrpc.OutcomeUnknown, false)
	})
}
