package tests_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemmcp"
)

type Payment struct {
	Cents int `json:"cents"`
}

// provider counts payments, and returns its error after each of them.
type provider struct {
	payments atomic.Int32
	err      error
}

type providerKey struct{}

func pay(ctx context.Context, _ *mcp.CallToolRequest, _ Payment) (*mcp.CallToolResult, string, error) {
	p, ok := ctx.Value(providerKey{}).(*provider)
	if !ok {
		return nil, "", errors.New("the context has no provider")
	}
	return nil, fmt.Sprint("receipt ", p.payments.Add(1)), p.err
}

// confirmAndPay asks the user before it pays, as serve-rpc.md describes.
func confirmAndPay(
	ctx context.Context, req *mcp.CallToolRequest, p Payment,
) (*mcp.CallToolResult, string, error) {
	reply, replied := req.Params.InputResponses["confirm"].(*mcp.ElicitResult)
	if !replied {
		attempt, _ := idem.FromContext(ctx)
		if err := attempt.NoEffect(); err != nil {
			return nil, "", err
		}
		question := &mcp.ElicitParams{
			Message:         fmt.Sprintf("Pay %d cents?", p.Cents),
			RequestedSchema: map[string]any{"type": "object", "properties": map[string]any{}},
		}
		return &mcp.CallToolResult{InputRequests: mcp.InputRequestMap{"confirm": question}}, "", nil
	}
	if reply.Action != "accept" {
		return nil, "", idem.Permanent(errors.New("the user didn't confirm the payment"))
	}
	return pay(ctx, req, p)
}

func TestAtMostOnceToolOfTheGuidePaysOnlyAfterAConfirmation(t *testing.T) {
	t.Parallel()
	const noReply = "no reply"
	for name, c := range map[string]struct {
		replies      []string // of the user, in order
		providerErr  error
		wantPayments int32
		wantError    bool
		wantText     string // in the result of the last call
	}{
		"the user accepts":          {replies: []string{"accept"}, wantPayments: 1, wantText: "receipt 1"},
		"the user declines":         {replies: []string{"decline"}, wantError: true, wantText: "didn't confirm"},
		"the user cancels":          {replies: []string{"cancel"}, wantError: true, wantText: "didn't confirm"},
		"the first reply gets lost": {replies: []string{noReply, "accept"}, wantPayments: 1, wantText: "receipt 1"},
		"the payment times out": {
			replies: []string{"accept"}, providerErr: context.DeadlineExceeded, wantPayments: 1, wantError: true, wantText: "outcome is unknown",
		},
	} {
		for _, version := range []string{"2025-11-25", "2026-07-28"} {
			t.Run(name+"/"+version, func(t *testing.T) {
				t.Parallel()
				bank := &provider{err: c.providerErr}
				var questions atomic.Int32
				client := connectToConfirmingTool(t, bank, version, func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
					reply := c.replies[min(int(questions.Add(1)), len(c.replies))-1]
					if reply == noReply {
						return nil, errors.New("the user has left")
					}
					return &mcp.ElicitResult{Action: reply}, nil
				})

				const arguments = `{"cents":500,"idempotency_key":"k"}`
				for _, reply := range c.replies {
					if _, err := tryCall(t, client, "pay", arguments); (err != nil) != (reply == noReply) {
						t.Errorf("after %q, got the error %v", reply, err)
					}
				}
				call(t, client, "pay", arguments).want(t, c.wantError, c.wantText)
				if got := bank.payments.Load(); got != c.wantPayments {
					t.Errorf("got %d payments, want %d", got, c.wantPayments)
				}
				if got := int(questions.Load()); got != len(c.replies) {
					t.Errorf("got %d questions, want %d", got, len(c.replies))
				}
			})
		}
	}
}

// connectToConfirmingTool serves the guide's handler under AtMostOnce, and connects a client with
// the protocol version.
func connectToConfirmingTool(
	t *testing.T, bank *provider, version string, user func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error),
) *mcp.ClientSession {
	t.Helper()
	server := newServer()
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtMostOnce),
		func(ctx context.Context, req *mcp.CallToolRequest, p Payment) (*mcp.CallToolResult, string, error) {
			return confirmAndPay(context.WithValue(ctx, providerKey{}, bank), req, p)
		}, idemmcp.WithLogger(quiet)))

	clientEnd, serverEnd := mcp.NewInMemoryTransports()
	_, err := server.Connect(t.Context(), serverEnd, nil)
	testenv.Must(t, err)
	client := mcp.NewClient(&mcp.Implementation{Name: "test"}, &mcp.ClientOptions{ElicitationHandler: user})
	session, err := client.Connect(t.Context(), clientEnd, &mcp.ClientSessionOptions{ProtocolVersion: version})
	testenv.Must(t, err)
	t.Cleanup(func() { _ = session.Close() })
	if got := session.InitializeResult().ProtocolVersion; got != version {
		t.Fatalf("got the protocol version %s, want %s", got, version)
	}
	return session
}
