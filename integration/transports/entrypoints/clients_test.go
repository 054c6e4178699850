package entrypoints_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemmcp"
	"github.com/idem-go/idem/transports/idemqueue"
)

// reply is what a client can tell about an answer without reading English.
type reply struct {
	status   string // in the terms of the transport
	unknown  bool   // idem says that an outcome is unknown
	replayed bool

	problem    idemhttp.Problem // zero unless idemhttp has answered
	retryAfter string
}

// client sends one request, which leads to fn as a call of op.
type client func(t *testing.T, op *idem.Operation, fn work) reply

var clients = func() map[string]client {
	all := map[string]client{
		"Execute": callExecute, "queue": deliver, "gRPC": callRPC(grpcClient), "Connect": callRPC(connectClient),
		"MCP": callTool(false), "MCP with IsError": callTool(true),
	}
	for name, r := range routes {
		all[name] = post(r)
	}
	return all
}()

func mustOf(t *testing.T) func(error) {
	t.Helper()
	return func(err error) { testenv.Must(t, err) }
}

func callExecute(t *testing.T, op *idem.Operation, fn work) reply {
	t.Helper()
	res, err := recovered(func() (idem.Result[struct{}], error) {
		return idem.ExecuteResult(t.Context(), key, func(ctx context.Context) (struct{}, error) { return struct{}{}, fn(ctx) }, idem.On(op))
	})
	return reply{status: fmt.Sprintf("%T", err), unknown: errors.Is(err, idem.ErrOutcomeUnknown), replayed: res.Replayed}
}

func post(r route) client {
	return func(t *testing.T, op *idem.Operation, fn work) reply {
		t.Helper()
		w, err := recovered(func() (*httptest.ResponseRecorder, error) {
			w := httptest.NewRecorder()
			r(protection(mustOf(t), op), fn).ServeHTTP(w, newRequest())
			return w, nil
		})
		if err != nil {
			return reply{status: err.Error()}
		}

		got := reply{status: http.StatusText(w.Code), replayed: w.Header().Get(idemhttp.DefaultReplayed) != "", retryAfter: w.Header().Get("Retry-After")}
		if w.Header().Get("Content-Type") == "application/problem+json" {
			testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &got.problem))
		}
		got.unknown = got.problem.Code == "outcome_unknown"
		return got
	}
}

func callRPC(newClient rpc) client {
	return func(t *testing.T, op *idem.Operation, fn work) reply {
		t.Helper()
		err := newClient(mustOf(t), op, fn)(t.Context())
		got := reply{status: status.Code(err).String(), replayed: errors.As(err, new(*idem.ReplayedError))}

		details := status.Convert(err).Details()
		if failure, ok := errors.AsType[*connect.Error](err); ok {
			got.status = failure.Code().String()
			for _, detail := range failure.Details() {
				value, err := detail.Value()
				testenv.Must(t, err)
				details = append(details, value)
			}
		}
		for _, detail := range details {
			info, ok := detail.(*errdetails.ErrorInfo)
			got.unknown = got.unknown || ok && info.GetReason() == "OUTCOME_UNKNOWN"
		}
		return got
	}
}

func deliver(t *testing.T, op *idem.Operation, fn work) reply {
	t.Helper()
	handle, err := idemqueue.Handler(op, "book", idem.KeyOf(itself), func(ctx context.Context, _ string) error { return fn(ctx) })
	testenv.Must(t, err)

	d, err := recovered(func() (idemqueue.Decision, error) { return handle(t.Context(), key), nil })
	if err != nil {
		return reply{status: err.Error()}
	}
	return reply{status: d.Action.String(), unknown: errors.Is(d.Err, idem.ErrOutcomeUnknown), replayed: errors.As(d.Err, new(*idem.ReplayedError))}
}

// callTool returns a client of a tool. If declinesInResult is true, the tool answers errDeclined
// with a result that only sets IsError.
func callTool(declinesInResult bool) client {
	return func(t *testing.T, op *idem.Operation, fn work) reply {
		t.Helper()
		server := mcp.NewServer(&mcp.Implementation{Name: "shop"}, nil)
		server.AddReceivingMiddleware(func(next mcp.MethodHandler) mcp.MethodHandler {
			return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
				return recovered(func() (mcp.Result, error) { return next(ctx, method, req) })
			}
		})
		order := func(ctx context.Context, _ *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, struct{}, error) {
			err := fn(ctx)
			if declinesInResult && errors.Is(err, errDeclined) {
				return &mcp.CallToolResult{IsError: true}, struct{}{}, nil
			}
			return nil, struct{}{}, err
		}
		testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "order"}, op, order, idemmcp.WithLogger(loggerOf(op))))

		near, far := mcp.NewInMemoryTransports()
		serving, err := server.Connect(t.Context(), far, nil)
		testenv.Must(t, err)
		defer serving.Close()
		session, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(t.Context(), near, nil)
		testenv.Must(t, err)
		defer session.Close()

		res, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "order", Arguments: map[string]string{idemmcp.DefaultKeyArgument: key}})
		if err != nil {
			return reply{status: err.Error()}
		}
		code := res.Meta["idempotency_code"]
		return reply{status: fmt.Sprint(res.IsError, " ", code), unknown: code == "outcome_unknown", replayed: res.Meta["idempotency_replayed"] == true}
	}
}
