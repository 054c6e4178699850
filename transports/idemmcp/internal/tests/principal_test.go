package tests_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemmcp"
)

// as is a transport that sends the name of a user, as a bearer token and in another header.
type as string

func (user as) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(user))
	r.Header.Set("Tenant", string(user))
	return http.DefaultTransport.RoundTrip(r)
}

// serveUsers returns the address of a server. It authenticates its users if authenticate is set.
func serveUsers(t *testing.T, op *idem.Operation, authenticate bool, opts ...idemmcp.Option) string {
	t.Helper()
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op, runs.pay, opts...))
	var handler http.Handler = mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, nil)
	if authenticate {
		handler = requireUser(handler)
	}
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

// payAs pays as the user, always with the same key, and returns the answer, which contains the
// number of the run.
func payAs(t *testing.T, url, user string) toolAnswer {
	t.Helper()
	transport := overHTTP(url)
	transport.HTTPClient = &http.Client{Transport: as(user)}
	return call(t, connect(t, transport), "pay", request)
}

func TestUsersDoNotShareTheirKeys(t *testing.T) {
	t.Parallel()
	tenant := idemmcp.WithPrincipal(func(req *mcp.CallToolRequest) (string, error) { return req.Extra.Header.Get("Tenant"), nil })
	for name, url := range map[string]string{"token": serveUsers(t, operation(t, idem.AtLeastOnce), true), "WithPrincipal": serveUsers(t, operation(t, idem.AtLeastOnce), false, tenant)} {
		for _, row := range []struct{ user, run string }{{"ann", "1"}, {"bob", "2"}, {"ann", "1"}} {
			if got := payAs(t, url, row.user); got.structured != row.run {
				t.Errorf("%s: %s got %v, want the answer of run %s", name, row.user, got, row.run)
			}
		}
	}
}

func TestWithoutPrincipalSharesKeysWhetherOrNotUsersAreKnown(t *testing.T) {
	t.Parallel()
	for _, authenticate := range []bool{false, true} {
		url := serveUsers(t, operation(t, idem.AtLeastOnce), authenticate, idemmcp.WithoutPrincipal())
		payAs(t, url, "ann").want(t, false, "1")
		payAs(t, url, "bob").want(t, false, "1")
	}
}

func TestUnknownCallerIsRefused(t *testing.T) {
	t.Parallel()
	for _, err := range []error{nil, errors.New("idem: no session in sql")} {
		url := serveUsers(t, operation(t, idem.AtLeastOnce), false, idemmcp.WithLogger(quiet), idemmcp.WithPrincipal(func(*mcp.CallToolRequest) (string, error) { return "", err }))
		payAs(t, url, "ann").want(t, true, "This call did nothing because the server could not identify the caller.")
	}
}

func TestCallerIsToldToCallAgainAfterAnOutageOfThePrincipalFunction(t *testing.T) {
	t.Parallel()
	for _, outage := range []error{idem.Transient(errors.New("idem: no session in sql")), context.DeadlineExceeded} {
		down := func(*mcp.CallToolRequest) (string, error) { return "", outage }
		url := serveUsers(t, operation(t, idem.AtLeastOnce), false, idemmcp.WithLogger(quiet), idemmcp.WithPrincipal(down))
		payAs(t, url, "ann").want(t, true, "Call again in a few seconds with the same")
	}
}

// requireUser authenticates requests. The token is the name of the user.
var requireUser = auth.RequireBearerToken(func(_ context.Context, token string, _ *http.Request) (*auth.TokenInfo, error) {
	return &auth.TokenInfo{UserID: token, Expiration: time.Now().Add(time.Hour)}, nil
}, nil)

// serveOver offers the tool over a transport of the SDK, and returns a function that pays as a
// user.
func serveOver(t *testing.T, kind string, op *idem.Operation, authenticate bool, opts ...idemmcp.Option) func(user string) toolAnswer {
	t.Helper()
	server := newServer()
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op, new(counter).pay, opts...))
	get := func(*http.Request) *mcp.Server { return server }
	var handler http.Handler = mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{Stateless: kind == "stateless", JSONResponse: kind == "JSON"})
	if kind == "SSE" {
		handler = mcp.NewSSEHandler(get, nil)
	}
	if authenticate {
		handler = requireUser(handler)
	}
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)

	return func(user string) toolAnswer {
		if kind != "SSE" {
			return payAs(t, s.URL, user)
		}
		return call(t, connect(t, &mcp.SSEClientTransport{Endpoint: s.URL, HTTPClient: &http.Client{Transport: as(user)}}), "pay", request)
	}
}

func TestEveryTransportSeparatesUsers(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"streamable", "stateless", "JSON", "SSE"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			pay := serveOver(t, kind, operation(t, idem.AtLeastOnce), true)
			pay("ann").want(t, false, "1")
			pay("bob").want(t, false, "2")
			pay("ann").want(t, false, "1")
		})
	}
}

func TestRequestWithoutAUserIsRefused(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"streamable", "stateless", "JSON", "SSE"} {
		op := operation(t, idem.AtLeastOnce)
		var log bytes.Buffer
		serveOver(t, kind, op, false, idemmcp.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))("ann").want(t, true, "This call did nothing")
		for _, want := range []string{"WithoutPrincipal", "#if-the-deployment-adds-a-principal"} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("%s: the log is %q, want it to name %s", kind, &log, want)
			}
		}

		serveOver(t, kind, op, true)("ann").want(t, false, "1")
		serveOver(t, kind, op, false, idemmcp.WithoutPrincipal())("bob").want(t, false, "1")
	}
}

func TestRecordWithoutUserIsNeitherReplayedNorRepeatedOverSSE(t *testing.T) {
	t.Parallel()
	op := operation(t, idem.AtLeastOnce)
	pay := serveOver(t, "SSE", op, true)
	pay("ann").want(t, false, "1")
	serveOver(t, "SSE", op, true, idemmcp.WithoutPrincipal())("bob").want(t, false, "1")

	pay("bob").want(t, true, "may have taken effect")
	pay("ann").want(t, false, "1")
}

func TestPrincipalFunctionSeesTheTokenOverSSE(t *testing.T) {
	t.Parallel()
	pay := serveOver(t, "SSE", operation(t, idem.AtLeastOnce), true, idemmcp.WithPrincipal(func(req *mcp.CallToolRequest) (string, error) {
		return req.Extra.TokenInfo.UserID, nil
	}))
	pay("ann").want(t, false, "1")
	pay("bob").want(t, false, "2")
}
