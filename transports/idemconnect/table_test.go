package idemconnect_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect"
)

// TestRules checks the rules with each store and guarantee. Protocols other than Connect are tested
// only with the memory store.
func TestRules(t *testing.T) {
	t.Parallel()
	for _, st := range stores {
		for _, g := range st.guarantees {
			for protocol := range protocols {
				if protocol != "connect" && st.name != "memory" {
					continue // the store makes no difference to the protocol
				}
				t.Run(fmt.Sprintf("%s/%v/%s", st.name, g, protocol), func(t *testing.T) {
					t.Parallel()
					open := st.open
					if d := open(t); !d.Capabilities().SingleWriter { // with a single writer, a running transaction would block the other rules
						open = func(*testing.T) driver.Driver { return d }
					}
					for _, rules := range []map[string]rule{answerRules, keyRules} {
						for name, rule := range rules {
							t.Run(name, func(t *testing.T) {
								t.Parallel()
								rule(t, open(t), g, protocol)
							})
						}
					}
				})
			}
		}
	}
}

type rule = func(t *testing.T, d driver.Driver, g idem.Guarantee, protocol string)

// answerRules are rules about the answers that duplicates get.
var answerRules = map[string]rule{
	"a duplicate gets the stored message": func(t *testing.T, d driver.Driver, g idem.Guarantee, protocol string) {
		t.Helper()
		s := serve(t, operation(t, d, g), protocol)
		s.handle = func(ctx context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
			if a, ok := idem.FromContext(ctx); !ok || a.Key() != "k" {
				t.Error("the context of the handler contains no idem.Attempt")
			}
			return response(string(r.Msg.GetPayload().GetBody()) + "\x00\xff"), nil
		}
		first, again := s.call("k", "500"), s.call("k", "500")
		if first.body != "500\x00\xff" || !proto.Equal(first.message, again.message) || first.replayed || !again.replayed || s.runs.Load() != 1 {
			t.Errorf("got first %+v\nthen %+v\nafter %d runs; want a replay after one run", first, again, s.runs.Load())
		}
	},
	"an error is stored with its details": func(t *testing.T, d driver.Driver, g idem.Guarantee, protocol string) {
		t.Helper()
		s := serve(t, operation(t, d, g), protocol, idemconnect.WithRollback(func(c connect.Code) bool { return c == connect.CodeInternal }))
		declined := connect.NewError(connect.CodeFailedPrecondition, errors.New("the card is declined: ä"))
		for _, m := range []proto.Message{&errdetails.BadRequest{}, &pb.Payload{Body: []byte{0, 255}}} {
			detail, err := connect.NewErrorDetail(m)
			testenv.Must(t, err)
			declined.AddDetail(detail)
		}
		s.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
			return nil, fmt.Errorf("wrapped: %w", declined)
		}
		first, again := s.call("k", "500"), s.call("k", "500")
		if first.code() != connect.CodeFailedPrecondition || again.code() != first.code() || again.err.Message() != first.err.Message() ||
			len(again.err.Details()) != 2 || len(first.err.Details()) != 2 || !again.replayed || first.replayed || s.runs.Load() != 1 {
			t.Fatalf("got first %+v\nthen %+v\nafter %d runs; want the same error with its details after one run", first, again, s.runs.Load())
		}
		for i, d := range again.err.Details() {
			one, err := first.err.Details()[i].Value()
			testenv.Must(t, err)
			two, err := d.Value()
			if testenv.Must(t, err); !proto.Equal(one, two) {
				t.Errorf("the detail is first %v, then %v", one, two)
			}
		}
	},
	"a transient code is not stored": func(t *testing.T, d driver.Driver, g idem.Guarantee, protocol string) {
		t.Helper()
		s := serve(t, operation(t, d, g), protocol)
		for _, code := range []connect.Code{connect.CodeUnavailable, connect.CodeDeadlineExceeded, connect.CodeInternal, connect.CodeAborted} {
			s.runs.Store(0)
			s.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
				if s.runs.Load() == 1 {
					return nil, connect.NewError(code, errors.New("at first"))
				}
				return response(s.runs.Load()), nil
			}
			first, again := s.call(code.String(), "500"), s.call(code.String(), "500")
			want := connect.Code(0)
			if g == idem.AtMostOnce { // the handler never runs again, so its answer is stored
				want = code
			}
			if first.code() != code || first.err.Message() != "at first" || again.code() != want || again.replayed != (g == idem.AtMostOnce) {
				t.Errorf("got first %+v\nthen %+v\nwant first the code %v, then %v", first, again, code, want)
			}
		}
	},
	"an error without a code gets the code of Connect": func(t *testing.T, d driver.Driver, g idem.Guarantee, protocol string) {
		t.Helper()
		s := serve(t, operation(t, d, g), protocol)
		for key, err := range map[string]error{
			"unknown": errors.New("text"), "deadline_exceeded": context.DeadlineExceeded, "canceled": context.Canceled,
			"aborted":             &idem.Error{Reason: idem.ErrInProgress, RetryAfter: time.Second, Detail: "secret"},
			"failed_precondition": &idem.Error{Reason: idem.ErrOutcomeUnknown, Final: true, Detail: "secret"},
			"unavailable":         &idem.Error{Reason: idem.ErrLeaseLost, Detail: "secret"},
			"internal":            &idem.Error{Reason: idem.ErrMismatch, Detail: "secret"}, // about the key of a nested call, not the client's key
		} {
			s.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
				return nil, err
			}
			if a := s.call(key, "500"); a.code().String() != key || strings.Contains(a.err.Error(), "secret") {
				t.Errorf("the handler failed with %v: got %v, want the code %s without details", err, a.err, key)
			}
		}
	},
	"an error without a code has the same effect as in Execute": func(t *testing.T, d driver.Driver, g idem.Guarantee, protocol string) {
		t.Helper()
		s := serve(t, operation(t, d, g), protocol)
		fails := func(key string, err error) answer {
			s.runs.Store(0)
			s.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
				if s.runs.Load() == 1 {
					return nil, err
				}
				return response("done"), nil
			}
			s.call(key, "500")
			return s.call(key, "500")
		}
		if a := fails("domain", errors.New("declined")); g == idem.ExactlyOnce { // the transaction was rolled back
			if a.body != "done" {
				t.Errorf("got %+v, want the body \"done\"", a)
			}
		} else if a.code() != connect.CodeUnknown || a.err.Message() != "declined" || !a.replayed || s.runs.Load() != 1 {
			t.Errorf("a domain failure was not replayed: %+v after %d runs", a, s.runs.Load())
		}
		if a := fails("timeout", context.DeadlineExceeded); g == idem.AtMostOnce {
			a.wantProblem(t, connect.CodeFailedPrecondition, idemconnect.OutcomeUnknown, false)
		} else if a.body != "done" {
			t.Errorf("got %+v, want the body \"done\"", a)
		}
	},
}
