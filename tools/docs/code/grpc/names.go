//go:build snippets

package guide

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/tools/docs/code/pb"
	"github.com/idem-go/idem/transports/idemgrpc"
)

type Server struct {
	bank struct {
		Charge func(ctx context.Context, card string, amount int64) (*pb.Receipt, error)
	}
}

type tenantKey struct{}

var (
	ctx         context.Context
	payments    *idem.Operation
	recoverer   grpc.UnaryServerInterceptor
	verifyToken func(context.Context) (string, error)
	target      string
	ErrDeclined error
)
