package classification_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	azure "github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/plutov/paypal/v4"
	"github.com/stripe/stripe-go/v87"
	twilio "github.com/twilio/twilio-go/client"
	"google.golang.org/api/googleapi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// responds returns a server that sends one response to all requests. header is a name and a value.
func responds(t *testing.T, code int, body string, header ...string) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if len(header) > 0 {
			w.Header().Set(header[0], header[1])
		}
		w.WriteHeader(code)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(s.Close)
	return s
}

// checked sends a request to s, and returns the error that check makes of the response.
func checked(t *testing.T, s *httptest.Server, check func(*http.Response) error) error {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL, http.NoBody)
	testenv.Must(t, err)
	res, err := s.Client().Do(req)
	testenv.Must(t, err)
	defer func() { _ = res.Body.Close() }()
	return check(res)
}

const gatewayPage = "<h1>Bad Gateway</h1>"

func createPayment(ctx context.Context, s *httptest.Server) (*stripe.PaymentIntent, error) {
	backends := stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		URL:               &s.URL,
		HTTPClient:        s.Client(),
		EnableTelemetry:   new(bool),
		MaxNetworkRetries: new(int64),
		LeveledLogger:     &stripe.LeveledLogger{Level: stripe.LevelNull},
	})
	return stripe.NewClient("dummy", stripe.WithBackends(backends)).V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{})
}

func TestStripeErrors(t *testing.T) {
	t.Parallel()
	pay := func(code int, body string, header ...string) error {
		_, err := createPayment(t.Context(), responds(t, code, body, header...))
		return err
	}
	table{
		"too many requests":  {pay(429, `{"error":{}}`), transient},
		"internal error":     {pay(500, `{"error":{"type":"api_error"}}`), transient},
		"page of a gateway":  {pay(502, gatewayPage), transient},
		"key in use":         {pay(409, `{"error":{"code":"idempotency_key_in_use"}}`), transient},
		"asks for a retry":   {pay(400, `{"error":{}}`, "Stripe-Should-Retry", "true"), transient},
		"card declined":      {pay(402, `{"error":{"type":"card_error","code":"card_declined"}}`), domain},
		"key of another use": {pay(400, `{"error":{"type":"idempotency_error"}}`), transient},
	}.check(t)
}

// newSQSClient returns a client with the SDK's default attempts and retry quota, but without its
// pauses of several seconds.
func newSQSClient(s *httptest.Server) *sqs.Client {
	return sqs.New(sqs.Options{
		Region:       "local",
		BaseEndpoint: &s.URL,
		HTTPClient:   s.Client(),
		Credentials:  aws.AnonymousCredentials{},
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })
		}),
	})
}

func createQueue(ctx context.Context, s *httptest.Server) (*sqs.CreateQueueOutput, error) {
	return newSQSClient(s).CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("orders")})
}

func TestExhaustedAWSRetryQuotaIsTransient(t *testing.T) {
	t.Parallel()
	client := newSQSClient(responds(t, 400, `{"__type":"RequestThrottled"}`))
	for range retry.DefaultRetryRateTokens {
		_, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
		if errors.As(err, new(ratelimit.QuotaExceededError)) {
			table{"quota exhausted": {err, transient}}.check(t)
			return
		}
	}
	t.Fatal("the client never exhausted its retry quota")
}

func TestAWSErrors(t *testing.T) {
	t.Parallel()
	create := func(code int, body string) error {
		_, err := createQueue(t.Context(), responds(t, code, body))
		return err
	}
	table{
		"throttled":         {create(400, `{"__type":"RequestThrottled"}`), transient},
		"expired token":     {create(403, `{"__type":"ExpiredToken"}`), transient},
		"unknown key":       {create(400, `{"__type":"UnrecognizedClientException"}`), transient},
		"token of another":  {create(400, `{"__type":"IdempotentParameterMismatchException"}`), transient},
		"internal error":    {create(500, `{"__type":"InternalFailure"}`), transient},
		"page of a gateway": {create(502, gatewayPage), transient},
		"name exists":       {create(400, `{"__type":"QueueNameExists"}`), domain},
	}.check(t)
}

func TestGoogleCloudAndAzureErrors(t *testing.T) {
	t.Parallel()
	const rateLimit = `{"error":{"code":403,"errors":[{"reason":"rateLimitExceeded"}]}}`
	table{
		"Google: page of a gateway": {checked(t, responds(t, 502, gatewayPage), googleapi.CheckResponse), transient},
		"Google: rate limit":        {checked(t, responds(t, 403, rateLimit), googleapi.CheckResponse), transient},
		"Google: not found":         {checked(t, responds(t, 404, ""), googleapi.CheckResponse), domain},
		"Azure: busy":               {checked(t, responds(t, 503, ""), azure.NewResponseError), transient},
		"Azure: Retry-After":        {checked(t, responds(t, 409, "", "Retry-After", "5"), azure.NewResponseError), transient},
		"Azure: exists":             {checked(t, responds(t, 409, ""), azure.NewResponseError), domain},
	}.check(t)
}

func TestPayPalErrors(t *testing.T) {
	t.Parallel()
	capture := func(code int, body string) error {
		s := responds(t, code, body)
		client, err := paypal.NewClient("dummy", "dummy", s.URL)
		testenv.Must(t, err)
		client.SetHTTPClient(s.Client())
		client.SetAccessToken("dummy")
		_, err = client.CaptureOrder(t.Context(), "7", paypal.CaptureOrderRequest{})
		return err
	}
	table{
		"unavailable": {capture(503, `{}`), transient},
		"in progress": {capture(409, `{"details":[{"issue":"PREVIOUS_REQUEST_IN_PROGRESS"}]}`), transient},
		"declined":    {capture(422, `{"details":[{"issue":"INSTRUMENT_DECLINED"}]}`), domain},
	}.check(t)
}

func TestTwilioErrors(t *testing.T) {
	t.Parallel()
	send := func(code int, body string) error {
		s := responds(t, code, body)
		client := twilio.Client{Credentials: twilio.NewCredentials("dummy", "dummy"), HTTPClient: s.Client()}
		_, err := client.SendRequest(http.MethodPost, s.URL, nil, map[string]any{}) //nolint:bodyclose // there is no response
		return err
	}
	table{
		"too many requests": {send(429, `{"code":20429,"status":429}`), transient},
		"page of a gateway": {send(502, gatewayPage), transient},
		"invalid number":    {send(400, `{"code":21211,"status":400}`), domain},
	}.check(t)
}

var kindsOfCodes = map[codes.Code]idem.FailureKind{
	codes.Canceled: transient, codes.Unknown: transient, codes.DeadlineExceeded: transient, codes.ResourceExhausted: transient,
	codes.Aborted: transient, codes.Unimplemented: transient, codes.Internal: transient, codes.Unavailable: transient, codes.DataLoss: transient,
	codes.InvalidArgument: domain, codes.NotFound: domain, codes.AlreadyExists: domain, codes.PermissionDenied: domain,
	codes.FailedPrecondition: domain, codes.OutOfRange: domain, codes.Unauthenticated: domain,
}

func TestGRPCErrors(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		code, _ := strconv.ParseUint(strings.TrimPrefix(method, "/fail/"), 10, 32)
		return status.Error(codes.Code(code), "no")
	}))
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	client, err := grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testenv.Must(t, err)
	defer func() { _ = client.Close() }()
	call := func(code codes.Code) error {
		return client.Invoke(t.Context(), "/fail/"+strconv.Itoa(int(code)), new(emptypb.Empty), new(emptypb.Empty))
	}

	rows := table{}
	for code, want := range kindsOfCodes {
		rows[code.String()] = provoked{call(code), want}
	}
	server.Stop()
	rows["stopped server"] = provoked{call(codes.NotFound), transient}
	rows.check(t)
}

func TestConnectErrors(t *testing.T) {
	t.Parallel()
	call := func(s *httptest.Server) error {
		defer s.Close()
		client := connect.NewClient[emptypb.Empty, emptypb.Empty](s.Client(), s.URL+"/shop/Pay")
		_, err := client.CallUnary(t.Context(), connect.NewRequest(new(emptypb.Empty)))
		return err
	}

	rows := table{"page of a gateway": {call(responds(t, 500, gatewayPage)), transient}}
	for code, want := range kindsOfCodes {
		fail := func(context.Context, *connect.Request[emptypb.Empty]) (*connect.Response[emptypb.Empty], error) {
			return nil, connect.NewError(connect.Code(code), errors.New("no"))
		}
		rows[code.String()] = provoked{call(httptest.NewServer(connect.NewUnaryHandler("/shop/Pay", fail))), want}
	}
	rows.check(t)
}

func TestHTTP2ResponseThatIsCutOffIsTransient(t *testing.T) {
	t.Parallel()
	received := make(chan struct{})
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		<-received
		panic(http.ErrAbortHandler)
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	defer s.Close()

	err := checked(t, s, func(res *http.Response) error {
		close(received)
		_, err := io.ReadAll(res.Body)
		return err
	})
	table{"stream reset": {err, transient}}.check(t)
}
