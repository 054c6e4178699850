package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemmcp"
)

// ofPrincipals has the requests for which early releases stored no principal, or the fingerprint of
// an empty body.
var ofPrincipals = map[string]scenario{
	"mcp over sse":  overSSE,
	"replaced body": replacingBody("/charges", jsonType, jsonBody),
	"replaced form": replacingBody("/charges?z=1&a=2", "application/x-www-form-urlencoded", "z=1&a=%32"),
}

// replacingBody sends a request to a route whose principal function replaces the body, as a
// signature check does.
func replacingBody(target, contentType, body string) scenario {
	principal := idemhttp.WithPrincipal(func(r *http.Request) (string, error) {
		r.Body = http.MaxBytesReader(nil, r.Body, 1000)
		return r.Header.Get("Customer"), nil
	})
	return func(ctx context.Context, p *play) string {
		return p.post(ctx, value(idemhttp.New(p.operation(idem.AtMostOnce), principal))(p), target, contentType, body)
	}
}

// overSSE calls a tool as an authenticated user.
func overSSE(ctx context.Context, p *play) string {
	type payment struct {
		Order string `json:"order"`
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "billing"}, nil)
	check(idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, p.operation(idem.AtMostOnce),
		func(ctx context.Context, _ *mcp.CallToolRequest, _ payment) (*mcp.CallToolResult, payment, error) {
			return nil, payment{Order: value(p.charge(ctx))}, nil
		}))

	requireUser := auth.RequireBearerToken(func(_ context.Context, token string, _ *http.Request) (*auth.TokenInfo, error) {
		return &auth.TokenInfo{UserID: token, Expiration: time.Now().Add(time.Hour)}, nil
	}, nil)
	handler := requireUser(mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return server }, nil))
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer ann")
		handler.ServeHTTP(w, r)
	}))
	defer service.Close()

	agent := value(mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(ctx, &mcp.SSEClientTransport{Endpoint: service.URL}, nil))
	defer agent.Close()

	result := value(agent.CallTool(ctx, &mcp.CallToolParams{Name: "pay", Arguments: map[string]string{"order": "7", "idempotency_key": p.key}}))
	return fmt.Sprintf("error: %v, receipt: %v", result.IsError, strings.Contains(string(toJSON(result.Content)), "receipt for"))
}
