package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"connectrpc.com/connect"
	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/hibiken/asynq"
	"github.com/riverqueue/river/rivertype"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemasynq"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemevent"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemriver"
	"github.com/idem-go/idem/transports/idemwatermill"
)

const (
	jsonType = "application/json"
	jsonBody = `{"responseSize": 500, "fillUsername": true}`
	upload   = "--b\r\nContent-Disposition: form-data; name=\"scan\"; filename=\"a.txt\"\r\n\r\ntext\r\n--b--\r\n"
	rpcName  = pb.TestService_UnaryCall_FullMethodName
)

var headerFirst = idemhttp.WithHeaderNames(idemhttp.DefaultKeyHeader, idemhttp.DefaultReplayed)

var ofTransports = map[string]scenario{
	"http":              overHTTP("", "/charges", jsonType, jsonBody),
	"http pattern":      overHTTP("POST /users/{user}/charges", "/users/a%40b/charges?z=1&a=2", jsonType, jsonBody),
	"http form":         overHTTP("/charges", "/charges", "application/x-www-form-urlencoded", "z=1&a=%32"),
	"http upload":       overHTTP("/", "/scans", "multipart/form-data; boundary=b", upload),
	"http key in query": overHTTP("", "/charges?id=7", jsonType, jsonBody, idemhttp.WithKey(idemhttp.KeyFromQuery("id")), headerFirst),
	"gateway":           overGateway,
	"grpc":              overGRPC(codes.OK),
	"grpc status":       overGRPC(codes.NotFound),
	"connect":           overConnect,
	"watermill":         overWatermill,
	"queue": func(ctx context.Context, p *play) string {
		decision := batchHandler(p.operation(idem.AtLeastOnce), p.handle)(ctx, []string{p.key})[0]
		return describe(decision.Action.String(), decision.Err)
	},
	"event": func(ctx context.Context, p *play) string {
		listener := value(idemevent.Listener(p.operation(idem.AtLeastOnce), "mail", p.handle, idemevent.WithKey(keyOf)))
		return describe("heard", listener(ctx, p.key))
	},
	"river": func(ctx context.Context, p *play) string {
		middleware := value(idemriver.Middleware(p.operation(idem.AtLeastOnce), idemriver.Metadata("key"), idem.WithoutFingerprint()))
		job := &rivertype.JobRow{Kind: "bill", Metadata: toJSON(map[string]string{"key": p.key})}
		return describe("worked", middleware.Work(ctx, job, func(ctx context.Context) error { return p.handle(ctx, p.key) }))
	},
	"asynq": func(ctx context.Context, p *play) string {
		middleware := value(idemasynq.Middleware(p.operation(idem.AtLeastOnce), func(t *asynq.Task) (string, error) { return string(t.Payload()), nil },
			idem.WithoutFingerprint()))
		handler := middleware(asynq.HandlerFunc(func(ctx context.Context, _ *asynq.Task) error { return p.handle(ctx, p.key) }))
		return describe("processed", handler.ProcessTask(ctx, asynq.NewTask("bill", []byte(p.key))))
	},
}

func (p *play) handle(ctx context.Context, _ string) error {
	_, err := p.charge(ctx)
	return err
}

// ServeHTTP is the protected handler.
func (p *play) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("ETag", `"1"`)
	w.WriteHeader(http.StatusAccepted)
	value(io.WriteString(w, value(p.charge(r.Context()))))
}

func (p *play) post(ctx context.Context, handler http.Handler, target, contentType, body string) string {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(body))
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Idempotency-Key", p.key)
	r.Header.Set("Customer", "ann")

	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return fmt.Sprintf("%d %s %s", w.Code, w.Header().Get("ETag"), w.Body)
}

func overHTTP(pattern, target, contentType, body string, opts ...idemhttp.Option) scenario {
	opts = append(opts, idemhttp.WithPrincipal(func(r *http.Request) (string, error) { return r.Header.Get("Customer"), nil }))
	return func(ctx context.Context, p *play) string {
		handler := value(idemhttp.New(p.operation(idem.AtMostOnce), opts...))(p)
		if pattern != "" {
			mux := http.NewServeMux()
			mux.Handle(pattern, handler)
			handler = mux
		}
		return p.post(ctx, handler, target, contentType, body)
	}
}

func overGRPC(code codes.Code) scenario {
	return func(ctx context.Context, p *play) string {
		methods := map[string]*idem.Operation{rpcName: p.operation(idem.AtMostOnce)}
		interceptor := value(idemgrpc.UnaryServerInterceptor(methods, idemgrpc.WithoutPrincipal()))
		handler := func(ctx context.Context, _ any) (any, error) {
			return &pb.SimpleResponse{Username: value(p.charge(ctx))}, status.Error(code, "no account")
		}

		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, p.key))
		answer, err := interceptor(ctx, &pb.SimpleRequest{ResponseSize: 500}, &grpc.UnaryServerInfo{FullMethod: rpcName}, handler)
		response, _ := answer.(*pb.SimpleResponse)
		return describe(response.GetUsername(), err)
	}
}

func overConnect(ctx context.Context, p *play) string {
	procedures := map[string]*idem.Operation{rpcName: p.operation(idem.AtMostOnce)}
	handler := connect.NewUnaryHandlerSimple(rpcName, func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return &pb.SimpleResponse{Username: value(p.charge(ctx))}, nil
	}, connect.WithInterceptors(value(idemconnect.Interceptor(procedures, idemconnect.WithoutPrincipal()))))
	return p.post(ctx, handler, rpcName, jsonType, jsonBody)
}

func overWatermill(ctx context.Context, p *play) string {
	topics := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	check(topics.Publish("orders", message.NewMessage(p.key, nil)))

	router := value(message.NewRouter(message.RouterConfig{}, watermill.NopLogger{}))
	router.AddMiddleware(value(idemwatermill.Middleware(p.operation(idem.AtLeastOnce), idemwatermill.UUID, idem.WithoutFingerprint())))
	router.AddHandler("bill", "orders", topics, "receipts", topics, func(m *message.Message) ([]*message.Message, error) {
		return []*message.Message{message.NewMessage(value(p.charge(m.Context())), nil)}, nil
	})
	go func() { check(router.Run(ctx)) }()

	select {
	case receipt := <-value(topics.Subscribe(ctx, "receipts")):
		receipt.Ack()
		return receipt.UUID
	case <-ctx.Done():
		return "no receipt"
	}
}
