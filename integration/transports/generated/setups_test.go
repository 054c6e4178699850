package generated_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humachi"
	"github.com/danielgtaylor/huma/v2/adapters/humaecho"
	"github.com/danielgtaylor/huma/v2/adapters/humafiber"
	"github.com/danielgtaylor/huma/v2/adapters/humagin"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/idem-go/idem/integration/transports/generated/internal/api"
	"github.com/idem-go/idem/integration/transports/generated/internal/pb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// setup is a wiring that the guide recommends.
type setup struct {
	build        func(*testing.T, *bank) http.Handler
	some         bool // only createPayment is protected
	declinesWith int  // the status of a decline, if it isn't 402
}

// setups contains each wiring that routers.md and serve-rpc.md describe.
var setups = map[string]setup{
	"net/http": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		protect, service := b.protect(t, byCustomer), b.pay
		handler := api.HandlerWithOptions(service, api.StdHTTPServerOptions{ // or ChiServerOptions
			Middlewares: []api.MiddlewareFunc{protect, authenticate}, // the last one runs first
		})
		return handler
	}},
	"chi": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		protect, service := b.protect(t, byCustomer), b.pay
		return api.HandlerWithOptions(service, api.StdHTTPServerOptions{
			BaseRouter: chi.NewRouter(), Middlewares: []api.MiddlewareFunc{protect, authenticate},
		})
	}},
	"net/http, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		protect, server := b.protect(t, byCustomer), api.Handler(b.pay)
		return protectSome(protect, server)
	}},
	"chi, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		server := api.HandlerWithOptions(b.pay, api.StdHTTPServerOptions{BaseRouter: chi.NewRouter()})
		return protectSome(b.protect(t, byCustomer), server)
	}},
	"gin": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		logIn, protect := forGin(t, b)
		service := b.payInGin
		app := gin.New()
		app.ContextWithFallback = true // strict handlers receive the *gin.Context as their context
		app.Use(gin.Recovery(), logIn, idemgin.Middleware(protect))
		api.RegisterHandlers(app, service)
		return app
	}},
	"gin, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		logIn, protect := forGin(t, b)
		service := b.payInGin
		app := gin.New()
		app.ContextWithFallback = true
		once := idemgin.Middleware(protect)
		app.Use(gin.Recovery(), logIn, func(c *gin.Context) {
			if c.FullPath() == "/accounts/:id/payments" {
				once(c)
			}
		})
		api.RegisterHandlers(app, service)
		return app
	}},
	"echo 4": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forEcho4(t, b)
		service := b.pay
		app.Use(logIn, idemecho4.Middleware(protect))
		api.RegisterHandlers(app, service)
		return app
	}},
	"echo 4, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forEcho4(t, b)
		service := b.pay
		app.Use(logIn)
		api.RegisterHandlersWithOptions(app, service, api.RegisterHandlersOptions{
			OperationMiddlewares: map[string][]echo.MiddlewareFunc{
				"createPayment": {idemecho4.Middleware(protect)},
			},
		})
		return app
	}},
	"echo 5": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forEcho5(t, b)
		service := b.pay
		app.Use(logIn, idemecho5.Middleware(protect))
		api.RegisterHandlers(app, service)
		return app
	}},
	"echo 5, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forEcho5(t, b)
		service := b.pay
		app.Use(logIn)
		api.RegisterHandlersWithOptions(app, service, api.RegisterHandlersOptions{
			Echo5OperationMiddlewares: map[string][]echo5.MiddlewareFunc{
				"createPayment": {idemecho5.Middleware(protect)},
			},
		})
		return app
	}},
	"Fiber 2": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forFiber2(t, b)
		service := b.pay
		app.Use(logIn, idemfiber2.Middleware(protect))
		api.RegisterHandlers(app, service)
		return overNetHTTP(app.Handler())
	}},
	"Fiber 2, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forFiber2(t, b)
		service := b.pay
		app.Use(logIn)
		app.Post("/accounts/:id/payments", idemfiber2.Middleware(protect))
		api.RegisterHandlers(app, service)
		return overNetHTTP(app.Handler())
	}},
	"Fiber 3": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forFiber3(t, b)
		service := b.pay
		app.Use(logIn, idemfiber3.Middleware(protect))
		api.RegisterHandlers(app, service)
		return overNetHTTP(app.Handler())
	}},
	"Fiber 3, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forFiber3(t, b)
		service := b.pay
		app.Use(logIn)
		app.Post("/accounts/:id/payments", idemfiber3.Middleware(protect))
		api.RegisterHandlers(app, service)
		return overNetHTTP(app.Handler())
	}},
	"ogen": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		protect, service := b.protect(t, byCustomer), b.pay
		server, err := api.NewServer(service, security)
		testenv.Must(t, err)
		handler := authenticate(protect(server))
		return handler
	}},
	"ogen, verifying in the principal function": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		customerOf := func(r *http.Request) (string, error) {
			return verifyToken(r.Context(), r.Header.Get("Authorization")) // returns the customer's ID
		}
		server, err := api.NewServer(b.pay, security)
		testenv.Must(t, err)
		return b.protect(t, idemhttp.WithPrincipal(customerOf))(server)
	}},
	"huma": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		protect, createPayment := b.protect(t, byCustomer), b.payInHuma
		router := http.NewServeMux()
		service := humago.New(router, huma.DefaultConfig("Payments", "1.0.0"))
		huma.Post(service, "/accounts/{id}/payments", createPayment)
		handler := authenticate(protect(router))
		return handler
	}},
	"huma, some operations": {some: true, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		router := http.NewServeMux()
		b.registerInHuma(humago.New(router, humaConfig()))
		return protectSome(b.protect(t, byCustomer), router)
	}},
	"huma on chi": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		router := chi.NewRouter()
		b.registerInHuma(humachi.New(router, humaConfig()))
		return authenticate(b.protect(t, byCustomer)(router))
	}},
	"huma on gin": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		logIn, protect := forGin(t, b)
		app := gin.New()
		app.Use(logIn, idemgin.Middleware(protect))
		b.registerInHuma(humagin.New(app, humaConfig()))
		return app
	}},
	"huma on echo": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forEcho5(t, b)
		app.Use(logIn, idemecho5.Middleware(protect))
		b.registerInHuma(humaecho.New(app, humaConfig()))
		return app
	}},
	"huma on Fiber": {build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		app, logIn, protect := forFiber3(t, b)
		app.Use(logIn, idemfiber3.Middleware(protect))
		b.registerInHuma(humafiber.New(app, humaConfig()))
		return overNetHTTP(app.Handler())
	}},
	"grpc-gateway": {some: true, declinesWith: http.StatusBadRequest, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		return forward(t, newGateway(), serveGRPC(t, b.payments, b.charge))
	}},
	"grpc-gateway without a gRPC server": {declinesWith: http.StatusBadRequest, build: func(t *testing.T, b *bank) http.Handler {
		t.Helper()
		ctx, protect, service := t.Context(), b.protect(t, byCustomer), b.charge
		gateway := newGateway()
		err := pb.RegisterPaymentsHandlerServer(ctx, gateway, service)
		testenv.Must(t, err)
		handler := authenticate(protect(gateway))
		return handler
	}},
}

func protectSome(protect middleware, server http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", server) // has neither protect nor authenticate inside it
	mux.Handle("POST /accounts/{id}/payments", protect(server))
	handler := authenticate(mux)
	return handler
}

func humaConfig() huma.Config { return huma.DefaultConfig("Payments", "1.0.0") }

type (
	paymentInput struct {
		Account string `path:"id"`
		Body    api.Payment
	}
	paymentOutput struct{ Body api.Payment }
)

func (b *bank) payInHuma(ctx context.Context, in *paymentInput) (*paymentOutput, error) {
	switch status, err := b.pay(ctx, in.Body); {
	case err != nil:
		return nil, err
	case status != http.StatusCreated:
		return nil, huma.NewError(status, "the card was declined")
	}
	return &paymentOutput{Body: in.Body}, nil
}

func (b *bank) registerInHuma(service huma.API) {
	huma.Post(service, "/accounts/{id}/payments", b.payInHuma)
	huma.Post(service, "/quotes", func(context.Context, *struct{}) (*paymentOutput, error) { return &paymentOutput{}, nil })
}

// payInGin starts as the guide asks a strict gin handler to.
func (b *bank) payInGin(ctx context.Context, p api.Payment) (status int, err error) {
	ctx = ctx.(*gin.Context).Request.Context()
	return b.pay(ctx, p)
}
