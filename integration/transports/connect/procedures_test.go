package connect_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect"
)

var onlyUnary = &interceptor{procedures: idemconnect.ForProcedures(unary)}

// loseSecondReply moves the service to HTTP/1, and breaks the connection after its second request ran.
func (s *service) loseSecondReply() {
	served, isSecond := s.server.Config.Handler, make(chan bool, 2)
	isSecond <- false
	isSecond <- true
	close(isSecond)
	s.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if <-isSecond {
			served.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		served.ServeHTTP(w, r)
	}))
	s.t.Cleanup(s.server.Close)

	// The second call waits for the first one's connection, since net/http resends only on a reused one.
	s.server.Client().Transport.(*http.Transport).MaxConnsPerHost = 1
}

func TestBrokenConnectionRepeatsNoCallAndLosesNoProtectedResponse(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		for procedure, isProtected := range map[string]bool{unary: true, other: false} {
			s := serve(t, v, operation(t, idem.AtMostOnce))
			s.loseSecondReply()
			send := s.client(onlyUnary)
			testenv.Must(t, send(t.Context(), procedure, nil, request("500")).err)
			second := send(t.Context(), procedure, nil, request("500"))
			if s.runs.Load() != 2 || (second.body == "paid") != isProtected {
				t.Errorf("%s: two calls ran %d times, and the second received %+v", procedure, s.runs.Load(), second)
			}
		}
	})
}

func TestUnlistedProcedureReceivesOnlyAKeyThatTheCallerChose(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		s := serve(t, v, operation(t, idem.AtLeastOnce))
		s.handle = func(_ context.Context, header http.Header, _ proto.Message) (proto.Message, error) {
			return response(header.Get(idemconnect.KeyHeader)), nil
		}
		send := s.client(onlyUnary)
		wantKey := func(ctx context.Context, header http.Header, want string) {
			t.Helper()
			if a := send(ctx, other, header, request("500")); a.err != nil || a.body != want {
				t.Errorf("got %+v, want the key %q", a, want)
			}
		}

		wantKey(t.Context(), nil, "")
		wantKey(t.Context(), withKey("pay-42"), "pay-42")
		wantKey(idem.ContextWithPurpose(t.Context(), "charge"), nil, "")
		testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			attempt, _ := idem.FromContext(ctx)
			wantKey(ctx, nil, "")
			wantKey(idem.ContextWithPurpose(ctx, "charge"), nil, attempt.StepKey("charge"))
			return nil
		}, idem.On(operation(t, idem.AtLeastOnce))))
	})
}

func TestClientRefusesProceduresThatSelectNoCall(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		s := serve(t, v, operation(t, idem.AtLeastOnce))
		for says, procedures := range map[string]idemconnect.Procedures{
			"ForAllProcedures":  {},
			"no procedures":     idemconnect.ForProcedures(),
			"unknown procedure": idemconnect.ForProcedures(unary, "UnaryCall"),
			"only unary":        idemconnect.ForProcedures(pb.TestService_FullDuplexCall_FullMethodName),
		} {
			_, err := v.client(s.server, s.protocol, &interceptor{procedures: procedures})
			wantConfigError(t, err, says)
		}
	})
}
