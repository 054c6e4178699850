package entrypoints_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/aws/aws-lambda-go/events"
	"github.com/hibiken/asynq"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/riverqueue/river/rivertype"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemasynq"
	"github.com/idem-go/idem/transports/idemevent"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemmcp"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemriver"
	"github.com/idem-go/idem/transports/idemwatermill"
)

// A sender makes one delivery, which leads to fn as a call of op. It then decides what to do next
// by the rules that the manual gives for its transport.
type sender func(t *testing.T, op *idem.Operation, fn work) receipt

// receipt is the result of one delivery.
type receipt struct {
	seen string // in the transport's own terms
	next nextMove
}

type nextMove string

const (
	resends     nextMove = "and resends with the same key"
	stops       nextMove = "and stops"
	usesANewKey nextMove = "and takes the request to have failed, so it may use a new key"
)

// deliveryContext outlives t.Context, because a frozen delivery ends only while the test cleans up.
func deliveryContext(t *testing.T) context.Context {
	t.Helper()
	return context.WithoutCancel(t.Context())
}

// httpExchange sends one request to a handler behind the middleware.
type httpExchange func(t *testing.T, op *idem.Operation, protect middleware, fn work) *httptest.ResponseRecorder

func overRoute(r route) httpExchange {
	return func(_ *testing.T, _ *idem.Operation, protect middleware, fn work) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r(protect, fn).ServeHTTP(w, newRequest())
		return w
	}
}

func overFunctionURL(t *testing.T, op *idem.Operation, protect middleware, fn work) *httptest.ResponseRecorder {
	t.Helper()
	invoke, err := idemlambda.FunctionURL(op, plain(protect, fn))
	testenv.Must(t, err)
	request := &events.LambdaFunctionURLRequest{RawPath: "/orders", Headers: map[string]string{"idempotency-key": key}}
	request.RequestContext.HTTP.Method = http.MethodPost
	response, err := invoke(deliveryContext(t), request)
	testenv.Must(t, err)

	w := httptest.NewRecorder()
	for name, value := range response.Headers {
		w.Header().Set(name, value)
	}
	w.WriteHeader(response.StatusCode)
	testenv.Must(t, testenv.ErrorOf(io.Copy(w, response.Body)))
	return w
}

// describeResponse returns a text such as "500 failed, Retry-After", and the code if the response
// is one of idem's problems.
func describeResponse(t *testing.T, w *httptest.ResponseRecorder) (seen, code string) {
	t.Helper()
	seen = strconv.Itoa(w.Code)
	if w.Header().Get("Content-Type") == "application/problem+json" {
		var problem idemhttp.Problem
		testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &problem))
		code = problem.Code
		seen += " " + code
	}
	if w.Header().Get("Retry-After") != "" {
		seen += ", Retry-After"
	}
	return seen, code
}

func sendRequest(exchange httpExchange) sender {
	return func(t *testing.T, op *idem.Operation, fn work) receipt {
		t.Helper()
		w := exchange(t, op, protection(mustOf(t), op), fn)
		seen, code := describeResponse(t, w)
		switch {
		case w.Header().Get("Retry-After") != "", code == "" && w.Code >= http.StatusInternalServerError:
			return receipt{seen, resends}
		case code == "response_omitted", w.Code < http.StatusBadRequest:
			return receipt{seen, stops}
		}
		return receipt{seen, usesANewKey}
	}
}

// sendWebhook redelivers until it receives a 2xx, as most providers do.
func sendWebhook(r route) sender {
	return func(t *testing.T, op *idem.Operation, fn work) receipt {
		t.Helper()
		op, err := op.With(idem.WithRetention(idem.DefaultRetention))
		testenv.Must(t, err)
		protect, err := idemhttp.New(op, idemhttp.WithWebhook(idemhttp.KeyFromHeader("Idempotency-Key")), idemhttp.WithLogger(quiet))
		testenv.Must(t, err)
		w := overRoute(r)(t, op, protect, fn)
		seen, _ := describeResponse(t, w)
		if w.Code < http.StatusMultipleChoices {
			return receipt{seen, stops}
		}
		return receipt{seen, resends}
	}
}

func sendRPC(newClient rpc) sender {
	return func(t *testing.T, op *idem.Operation, fn work) receipt {
		t.Helper()
		code, reason := rpcCodeAndReason(t, newClient(mustOf(t), op, fn)(deliveryContext(t)))
		seen := strings.TrimSpace(code.String() + " " + reason)
		switch {
		case code == codes.Unavailable, code == codes.DeadlineExceeded:
			return receipt{seen, resends}
		case code == codes.OK, reason == "RESPONSE_OMITTED":
			return receipt{seen, stops}
		}
		return receipt{seen, usesANewKey}
	}
}

func rpcCodeAndReason(t *testing.T, err error) (code codes.Code, reason string) {
	t.Helper()
	code = status.Code(err)
	details := status.Convert(err).Details()
	if failure, ok := errors.AsType[*connect.Error](err); ok {
		code = codes.Code(failure.Code())
		for _, detail := range failure.Details() {
			value, err := detail.Value()
			testenv.Must(t, err)
			details = append(details, value)
		}
	}
	for _, detail := range details {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			reason = info.GetReason()
		}
	}
	return code, reason
}

// sendToolCall does what the result's text says, as a model would. After the tool's own error, it
// follows the key's description.
func sendToolCall(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	ctx := deliveryContext(t)
	server := mcp.NewServer(&mcp.Implementation{Name: "shop"}, nil)
	order := func(ctx context.Context, _ *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, struct{}, error) {
		return nil, struct{}{}, fn(ctx)
	}
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "order"}, op, order, idemmcp.WithoutPrincipal(), idemmcp.WithLogger(loggerOf(op))))

	near, far := mcp.NewInMemoryTransports()
	serving, err := server.Connect(ctx, far, nil)
	testenv.Must(t, err)
	defer serving.Close()
	session, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(ctx, near, nil)
	testenv.Must(t, err)
	defer session.Close()
	res, err := session.CallTool(ctx, &mcp.CallToolParams{Name: "order", Arguments: map[string]string{idemmcp.DefaultKeyArgument: key}})
	testenv.Must(t, err)
	content, err := json.Marshal(res.Content)
	testenv.Must(t, err)

	code, isFromIdem := res.Meta["idempotency_code"].(string)
	switch text := string(content); {
	case !res.IsError:
		return receipt{"success", stops}
	case !isFromIdem:
		return receipt{"error", resends}
	case strings.Contains(text, "with the same "+idemmcp.DefaultKeyArgument):
		return receipt{code, resends}
	case strings.Contains(text, "Do not send it again"):
		return receipt{code, stops}
	}
	return receipt{code, usesANewKey}
}

var (
	acknowledged = receipt{"ack", stops}
	deadLettered = receipt{"dead letter", stops}
	redelivered  = receipt{"retry", resends}
)

func receiptOfDecision(d idemqueue.Decision) receipt {
	return map[idemqueue.Action]receipt{idemqueue.Ack: acknowledged, idemqueue.DeadLetter: deadLettered, idemqueue.Retry: redelivered}[d.Action]
}

// receiptOfJob is for libraries whose handlers return nil to acknowledge, and mark the errors that
// must not be retried.
func receiptOfJob(err error, isDeadLetter bool) receipt {
	switch {
	case err == nil:
		return acknowledged
	case isDeadLetter:
		return deadLettered
	}
	return redelivered
}

func ignoringMessage(fn work) func(context.Context, string) error {
	return func(ctx context.Context, _ string) error { return fn(ctx) }
}

func newQueueHandler(t *testing.T, op *idem.Operation, fn work) func(context.Context, string) idemqueue.Decision {
	t.Helper()
	handle, err := idemqueue.Handler(op, "book", idem.KeyOf(itself), ignoringMessage(fn))
	testenv.Must(t, err)
	return handle
}

func sendMessage(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	return receiptOfDecision(newQueueHandler(t, op, fn)(deliveryContext(t), key))
}

func sendBatch(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	handle, err := idemqueue.BatchHandler(op, "book", idem.KeyOf(itself), ignoringMessage(fn))
	testenv.Must(t, err)
	return receiptOfDecision(handle(deliveryContext(t), []string{key})[0])
}

func sendToProcessor(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	process, err := idemqueue.Processor(op, "book", idem.KeyOf(itself), func(ctx context.Context, _ string) (string, error) {
		return "booked", fn(ctx)
	})
	testenv.Must(t, err)
	_, decision := process(deliveryContext(t), key)
	return receiptOfDecision(decision)
}

func sendAsynqTask(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	once, err := idemasynq.Middleware(op, idem.KeyOf(func(*asynq.Task) string { return key }), idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	handler := once(asynq.HandlerFunc(func(ctx context.Context, _ *asynq.Task) error { return fn(ctx) }))
	err = handler.ProcessTask(deliveryContext(t), asynq.NewTask("book", nil))
	return receiptOfJob(err, errors.Is(err, asynq.SkipRetry))
}

func sendRiverJob(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	once, err := idemriver.Middleware(op, idem.KeyOf(func(*rivertype.JobRow) string { return key }), idem.WithInputFingerprint("EncodedArgs"))
	testenv.Must(t, err)
	err = once.Work(deliveryContext(t), &rivertype.JobRow{Kind: "book"}, fn)
	return receiptOfJob(err, errors.As(err, new(*rivertype.JobCancelError)))
}

func sendWatermillMessage(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	once, err := idemwatermill.Middleware(op, idemwatermill.UUID, idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	handle := once(func(m *message.Message) ([]*message.Message, error) { return nil, fn(m.Context()) })

	// Only a router can name a message's handler. This one acknowledges whatever happens, so that
	// there's a single delivery.
	bus := gochannel.NewGoChannel(gochannel.Config{}, watermill.NopLogger{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	testenv.Must(t, err)
	handled, stopped := make(chan error, 1), make(chan error, 1)
	router.AddConsumerHandler("book", "orders", bus, func(m *message.Message) error {
		handled <- testenv.ErrorOf(handle(m))
		return nil
	})
	go func() { stopped <- router.Run(deliveryContext(t)) }()
	<-router.Running()
	testenv.Must(t, bus.Publish("orders", message.NewMessage(key, nil)))

	err = <-handled
	testenv.Must(t, errors.Join(router.Close(), bus.Close(), <-stopped))
	return receiptOfJob(err, idemwatermill.IsDeadLetter(err))
}

// receiptOfError is for callers that receive idem's errors themselves.
func receiptOfError(err error) receipt {
	switch {
	case err == nil:
		return receipt{"nil", stops}
	case errors.Is(err, idem.ErrResultOmitted):
		return receipt{"ErrResultOmitted", stops}
	case errors.Is(err, idem.ErrConfig):
		return receipt{"ErrConfig", stops}
	}
	return receipt{"error", resends}
}

func sendEvent(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	listen, err := idemevent.Listener(op, "book", ignoringMessage(fn), idemevent.WithKey(idem.KeyOf(itself)))
	testenv.Must(t, err)
	return receiptOfError(listen(deliveryContext(t), key))
}

func sendInvocation(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	book, err := idem.Wrap(op, "book", idem.KeyOf(itself), func(ctx context.Context, _ string) (string, error) { return "booked", fn(ctx) })
	testenv.Must(t, err)
	invoke, err := idemlambda.Wrap(op, book)
	testenv.Must(t, err)
	return receiptOfError(testenv.ErrorOf(invoke(deliveryContext(t), key)))
}

func sendSQSMessage(t *testing.T, op *idem.Operation, fn work) receipt {
	t.Helper()
	invoke, err := idemlambda.SQS(op, newQueueHandler(t, op, fn), idemlambda.WithBatchItemFailures())
	testenv.Must(t, err)
	response, err := invoke(deliveryContext(t), events.SQSEvent{Records: []events.SQSMessage{{MessageId: "1", Body: fmt.Sprintf("%q", key)}}})
	testenv.Must(t, err)
	if len(response.BatchItemFailures) > 0 {
		return receipt{"failed item", resends}
	}
	return receipt{"deleted", stops}
}
