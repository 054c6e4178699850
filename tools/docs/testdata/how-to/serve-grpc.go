package guide

import (
	"context"
	"errors"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/tools/docs/code/pb"
	paymentsv1connect "github.com/idem-go/idem/tools/docs/code/pb"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemgrpc"
)

var (
	ctx          context.Context
	payments     *idem.Operation
	recoverer    grpc.UnaryServerInterceptor
	target       string
	ErrDeclined  error
	ErrNoAccount error
	server       any
	logIn        connect.Interceptor
	callerOf     func(context.Context, connect.AnyRequest) (string, error)
	recovered    func(context.Context, connect.Spec, http.Header, any) error
	mux          *http.ServeMux
	url          string
	authenticate grpc.UnaryServerInterceptor
	tenantOf     func(context.Context) (string, error)
	pool         *pgxpool.Pool
)
