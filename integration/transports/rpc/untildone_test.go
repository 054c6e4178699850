package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemhttp"
)

type payFunc = func(ctx context.Context, order string) (string, error)

var errCardDeclined = errors.New("the card was declined")

func wrapPayment(store driver.Driver, charge payFunc) (payFunc, *idem.Operation, error) {
	op, err := idem.New("charges", store, idem.AtLeastOnce, idem.WithLogger(quiet), idem.WithRetention(idem.RetainForever),
		idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("declined", errCardDeclined))
	if err != nil {
		return nil, nil, err
	}
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(func(order string) string { return order }), charge, idem.UntilDone())
	return pay, op, err
}

func paymentStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*idem.ReplayedError)):
		return status.Error(codes.FailedPrecondition, "the payment failed")
	case errors.Is(err, idem.ErrMismatch):
		return status.Error(codes.AlreadyExists, "the payment began with another amount")
	case errors.Is(err, idem.ErrInvalidKey):
		return status.Error(codes.InvalidArgument, "the order has no ID")
	case errors.Is(err, idem.ErrInvalidInput):
		return status.Error(codes.InvalidArgument, "the order is too large or contains invalid text")
	default: // log err, because the client doesn't see it
		return status.Error(codes.Unavailable, "the payment is pending; try again")
	}
}

func payAsInGuide(ctx context.Context, pay payFunc) (*pb.SimpleResponse, error) {
	receipt, err := pay(ctx, "order-7")
	return response(receipt), paymentStatus(err)
}

func TestProviderGuideShowsThisHandler(t *testing.T) {
	t.Parallel()
	words := func(path string) string {
		text, err := os.ReadFile(path)
		testenv.Must(t, err)
		return strings.Join(strings.Fields(string(text)), " ")
	}
	const begin = "func paymentStatus("
	_, code, _ := strings.Cut(words("../../../docs/how-to/call-a-provider.md"), begin)
	if code, _, _ = strings.Cut(code, "```"); code == "" || !strings.Contains(words("untildone_test.go"), begin+code) {
		t.Errorf("the guide shows %s%s", begin, code)
	}
}

// The interceptor has its own record, which must never hold a failure while the payment is pending.
func TestInterceptorStoresNothingUntilAnUntilDoneCallHasAnOutcome(t *testing.T) {
	t.Parallel()
	for _, p := range append(slices.Collect(maps.Keys(connectProtocols)), nativeGRPC) {
		for ending, want := range map[error]codes.Code{nil: codes.OK, errCardDeclined: codes.FailedPrecondition} {
			t.Run(fmt.Sprint(p, "/", want), func(t *testing.T) {
				t.Parallel()
				var runs atomic.Int64
				pay, _, err := wrapPayment(stores.Memory(t), func(context.Context, string) (string, error) {
					switch runs.Add(1) {
					case 1:
						panic("a bug in the provider's client")
					case 2:
						return "", status.Error(codes.NotFound, "a final code from the provider, which isn't a decline")
					}
					return "charged", ending
				})
				testenv.Must(t, err)
				s := p.serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce))

				s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
					return payAsInGuide(ctx, pay)
				}
				if a := s.call("k", "500"); a.status.Code() != codes.Unavailable {
					t.Errorf("got %v after a panic, want Unavailable", a.status)
				}

				s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
					return nil, testenv.ErrorOf(pay(ctx, "order-7"))
				}
				s.call("k", "500").wantProblem(t, codes.Aborted, idemgrpc.InProgress, true)

				s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
					return payAsInGuide(ctx, pay)
				}
				for _, key := range []string{"k", "k", "another tab"} {
					if a := s.call(key, "500"); a.status.Code() != want || runs.Load() != 3 {
						t.Errorf("got %v after %d runs, want %v after 3", a.status, runs.Load(), want)
					}
				}
			})
		}
	}
}

// payThroughGRPC starts a server without interceptors for one call, as each simulated process needs.
func payThroughGRPC(ctx context.Context, pay payFunc) (string, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := grpc.NewServer()
	pb.RegisterTestServiceServer(server, &service{handle: func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return payAsInGuide(ctx, pay)
	}})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()

	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	res, err := pb.NewTestServiceClient(conn).UnaryCall(ctx, request("500"))
	return string(res.GetPayload().GetBody()), err
}

// payer is one way to call a payment. Its call tells heard whether each response reports a failure.
type payer struct {
	failures idemtest.Option
	call     func(pay payFunc, heard func(isFailure bool)) idemtest.Call
}

func payerOfFunc(isFailure func(error) bool, send func(context.Context, payFunc) (string, error)) payer {
	return payer{idemtest.WithFailureError(isFailure), func(pay payFunc, heard func(bool)) idemtest.Call {
		return idemtest.Func(func(ctx context.Context) (string, error) {
			receipt, err := send(ctx, pay)
			heard(isFailure(err))
			return receipt, err
		})
	}}
}

func isStoredFailure(err error) bool { return errors.As(err, new(*idem.ReplayedError)) }

var payers = map[string]payer{
	"function": payerOfFunc(isStoredFailure, func(ctx context.Context, pay payFunc) (string, error) { return pay(ctx, "order-7") }),
	"gRPC": payerOfFunc(func(err error) bool {
		return !slices.Contains([]codes.Code{codes.OK, codes.Unavailable, codes.Canceled}, status.Code(err))
	}, payThroughGRPC),
	"HTTP": {
		idemtest.WithFailureStatus(http.StatusBadRequest, http.StatusPaymentRequired, http.StatusUnprocessableEntity, http.StatusInternalServerError),
		func(pay payFunc, heard func(bool)) idemtest.Call {
			return idemtest.HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				receipt, err := pay(r.Context(), "order-7")
				heard(isStoredFailure(err))
				switch {
				case err == nil:
					fmt.Fprint(w, receipt)
				case isStoredFailure(err):
					w.WriteHeader(http.StatusPaymentRequired)
				default:
					idemhttp.WriteError(w, r, err)
				}
			}), httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", http.NoBody))
		},
	},
}

// simulatedPayment charges and saves. If declinesFirst is set, the provider declines only its first
// request, so a decline that idem forgets turns into a charge.
func simulatedPayment(p *idemtest.Process, declinesFirst bool) payFunc {
	ask := p.Effect("ask", idemtest.MayRepeat(), idemtest.MayRemain())
	charge := p.Effect("charge", idemtest.KeyedFor(24*time.Hour))
	save := p.Effect("save", idemtest.After("ask"), idemtest.MayRepeat(), idemtest.MayRemain())

	pay, op, err := wrapPayment(p.Store(), func(ctx context.Context, order string) (string, error) {
		receipt, err := idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
			switch nth, err := ask.Do(ctx, ""); {
			case err != nil:
				return "", err
			case declinesFirst && nth == "ask-1":
				return "", errCardDeclined
			}
			attempt, _ := idem.FromContext(ctx)
			return charge.Do(ctx, attempt.StepKey("provider"))
		})
		if err != nil && !errors.Is(err, errCardDeclined) {
			return "", err
		}
		if _, err := idem.Step(ctx, "save", func(ctx context.Context) (string, error) { return save.Do(ctx, order) }); err != nil {
			return "", err
		}
		return receipt, err
	})
	p.Must(err)
	p.Resume(op)
	return pay
}

func TestUntilDoneReportsEveryStoredDeclineAndNoOtherFailure(t *testing.T) {
	t.Parallel()
	for name, via := range payers {
		for _, declines := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/declines %t", name, declines), func(t *testing.T) {
				t.Parallel()
				var lastWasFailure atomic.Bool
				opts := []idemtest.Option{
					via.failures, idemtest.WithSecondFault(testenv.Size(1, 8)), idemtest.WithLateRetry(72 * time.Hour),
					idemtest.WithCheck(func(end idemtest.End) error {
						if !end.Unknown && (end.Effects["save"] == 0 || lastWasFailure.Load() != (end.Effects["charge"] == 0)) {
							return fmt.Errorf("got the effects %v, and the last response was a failure: %t", end.Effects, lastWasFailure.Load())
						}
						return nil
					}),
				}
				if declines {
					opts = append(opts, idemtest.WantFailure())
				}
				idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
					return via.call(simulatedPayment(p, declines), lastWasFailure.Store)
				}, opts...)
			})
		}
	}
}
