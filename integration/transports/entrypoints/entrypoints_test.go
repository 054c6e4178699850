package entrypoints_test

import (
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"

	"connectrpc.com/connect"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	fiber3 "github.com/gofiber/fiber/v3"
	adaptor3 "github.com/gofiber/fiber/v3/middleware/adaptor"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

type (
	// work is what a handler does.
	work = func(context.Context) error
	// door returns the call of a client, which leads to fn as a call of op.
	door func(p *idemtest.Process, op *idem.Operation, fn work) idemtest.Call

	middleware = func(http.Handler) http.Handler
	// route returns a handler that does the work behind the middleware.
	route func(protect middleware, fn work) http.Handler
	// rpc returns a client whose calls lead to fn as a call of op. It returns a replayed failure as
	// an *idem.ReplayedError.
	rpc func(must func(error), op *idem.Operation, fn work) (call func(context.Context) error)
)

const (
	key       = "order-7"
	procedure = pb.TestService_UnaryCall_FullMethodName
)

var quiet = slog.New(slog.DiscardHandler)

// routes are the ways from an HTTP request to the work of its handler.
var routes = map[string]route{
	"net-http":    plain,
	"HTTP server": served,
	"chi": func(protect middleware, fn work) http.Handler {
		mux := chi.NewRouter()
		mux.Use(protect)
		mux.Method(http.MethodPost, "/orders", handlerOf(fn))
		return mux
	},
	"gin": func(protect middleware, fn work) http.Handler {
		app := gin.New()
		app.POST("/orders", idemgin.Middleware(protect), func(c *gin.Context) {
			switch err := fn(c.Request.Context()); {
			case errors.Is(err, errDeclined):
				c.Status(http.StatusPaymentRequired)
			case err != nil:
				_ = c.Error(err)
			}
		})
		return app
	},
	"echo 4": func(protect middleware, fn work) http.Handler {
		app := echo4.New()
		app.POST("/orders", func(c echo4.Context) error {
			return declinedAs(echo4.ErrPaymentRequired, fn(c.Request().Context()))
		}, idemecho4.Middleware(protect))
		return app
	},
	"echo 5": func(protect middleware, fn work) http.Handler {
		app := echo5.New()
		app.POST("/orders", func(c *echo5.Context) error {
			return declinedAs(echo5.NewHTTPError(http.StatusPaymentRequired, "declined"), fn(c.Request().Context()))
		}, idemecho5.Middleware(protect))
		return app
	},
	"Fiber 2": func(protect middleware, fn work) http.Handler {
		app := fiber2.New()
		app.Post("/orders", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error {
			return declinedAs(fiber2.ErrPaymentRequired, fn(c.UserContext()))
		})
		return adaptor2.FiberApp(app)
	},
	"Fiber 3": func(protect middleware, fn work) http.Handler {
		app := fiber3.New()
		app.Post("/orders", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error {
			return declinedAs(fiber3.ErrPaymentRequired, fn(c.Context()))
		})
		return adaptor3.FiberApp(app)
	},
}

var doors = func() map[string]door {
	all := map[string]door{"gRPC": overRPC(grpcClient), "Connect": overRPC(connectClient), "queue": overQueue}
	for name, r := range routes {
		all[name] = overHTTP(r)
	}
	return all
}()

func overHTTP(r route) door {
	return func(p *idemtest.Process, op *idem.Operation, fn work) idemtest.Call {
		return idemtest.HTTP(r(protection(p.Must, op), fn), newRequest())
	}
}

func overRPC(newClient rpc) door {
	return func(p *idemtest.Process, op *idem.Operation, fn work) idemtest.Call {
		return idemtest.Do(newClient(p.Must, op, fn))
	}
}

// loggerOf returns the logger of op, so that a transport writes to the same log.
func loggerOf(op *idem.Operation) *slog.Logger { return core.Of(op).Logger() }

func protection(must func(error), op *idem.Operation) middleware {
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(loggerOf(op)))
	must(err)
	return protect
}

func newRequest() *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/orders", http.NoBody)
	r.Header.Set("Idempotency-Key", key)
	return r
}

// declinedAs returns a router's own error in place of errDeclined, which the router would answer
// with 500.
func declinedAs(own, err error) error {
	if errors.Is(err, errDeclined) {
		return own
	}
	return err
}

func handlerOf(fn work) idemhttp.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) error { return fn(r.Context()) }
}

func plain(protect middleware, fn work) http.Handler { return protect(handlerOf(fn)) }

// served passes a request through a real server.
func served(protect middleware, fn work) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		server := httptest.NewUnstartedServer(plain(protect, fn))
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.Start()
		defer server.Close()
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Listener.Addr().String()})
		proxy.Transport, proxy.ErrorLog = server.Client().Transport, server.Config.ErrorLog
		proxy.ServeHTTP(w, r)
	})
}

type grpcService struct {
	pb.UnimplementedTestServiceServer

	fn work
}

func (s grpcService) UnaryCall(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
	if err := s.fn(ctx); err != nil {
		return nil, err
	}
	return &pb.SimpleResponse{}, nil
}

var errPanicked = errors.New("the handler has panicked")

// recovered calls f, and returns errPanicked if it panics.
func recovered[T any](f func() (T, error)) (value T, err error) {
	defer func() {
		if recover() != nil {
			err = errPanicked
		}
	}()
	return f()
}

func grpcClient(must func(error), op *idem.Operation, fn work) func(context.Context) error {
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{procedure: op},
		idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(loggerOf(op)))
	must(err)
	recovery := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		return recovered(func() (any, error) { return next(ctx, req) })
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(recovery, protect))
	pb.RegisterTestServiceServer(server, grpcService{fn: fn})

	return func(ctx context.Context) error {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		must(err)
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		conn, err := grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(err)
		defer func() { _ = conn.Close() }()

		var header metadata.MD
		ctx = metadata.AppendToOutgoingContext(ctx, idemgrpc.KeyEntry, key)
		_, err = pb.NewTestServiceClient(conn).UnaryCall(ctx, &pb.SimpleRequest{}, grpc.Header(&header))
		if err != nil && len(header.Get(idemgrpc.ReplayedEntry)) > 0 {
			return &idem.ReplayedError{Message: err.Error()}
		}
		return err
	}
}

func connectClient(must func(error), op *idem.Operation, fn work) func(context.Context) error {
	protect, err := idemconnect.Interceptor(map[string]*idem.Operation{procedure: op},
		idemconnect.WithoutPrincipal(), idemconnect.WithLogger(loggerOf(op)))
	must(err)
	recovery := connect.WithRecover(func(context.Context, connect.Spec, http.Header, any) error { return errPanicked })
	handler := connect.NewUnaryHandlerSimple(procedure, grpcService{fn: fn}.UnaryCall, recovery, connect.WithInterceptors(protect))

	return func(ctx context.Context) error {
		server := httptest.NewServer(handler)
		defer server.Close()

		request := connect.NewRequest(&pb.SimpleRequest{})
		request.Header().Set(idemconnect.KeyHeader, key)
		_, err := connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](server.Client(), server.URL+procedure).CallUnary(ctx, request)
		if failure, ok := errors.AsType[*connect.Error](err); ok && failure.Meta().Get(idemconnect.ReplayedHeader) != "" {
			return &idem.ReplayedError{Message: err.Error()}
		}
		return err
	}
}

// overQueue gives the handler a context of its own, as the client of a broker does.
func overQueue(p *idemtest.Process, op *idem.Operation, fn work) idemtest.Call {
	handle, err := idemqueue.Handler(op, "book", idem.KeyOf(itself), func(ctx context.Context, _ string) error { return fn(ctx) })
	p.Must(err)
	return idemtest.Message(func(stop context.Context, message string) idemqueue.Decision {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		defer context.AfterFunc(stop, cancel)()
		return handle(ctx, message) //nolint:contextcheck // see above
	}, key)
}

func itself(order string) string { return order }
