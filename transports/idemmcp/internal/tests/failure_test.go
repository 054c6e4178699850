package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemmcp"
)

const request = `{"to":"a","amount":5,"idempotency_key":"k"}`

// failures contains the ways in which a tool can fail. Each failure includes the number of the run
// in its answer.
var failures = map[string]func(run int64) (*mcp.CallToolResult, error){
	"declined, as an error": func(run int64) (*mcp.CallToolResult, error) {
		return nil, idem.Permanent(fmt.Errorf("the card was declined in run %d", run))
	},
	"declined, as a result": func(run int64) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{
			IsError: true, StructuredContent: map[string]any{"code": "declined"},
			Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint("run ", run)}, &mcp.ImageContent{Data: []byte("x"), MIMEType: "image/png"}},
		}, nil
	},
	"timeout, as an error": func(run int64) (*mcp.CallToolResult, error) {
		return nil, fmt.Errorf("run %d: %w", run, context.DeadlineExceeded)
	},
	"timeout, as a result": func(run int64) (*mcp.CallToolResult, error) {
		res := new(mcp.CallToolResult)
		res.SetError(fmt.Errorf("run %d: %w", run, context.DeadlineExceeded))
		return res, nil
	},
}

// sqlite returns an ExactlyOnce operation.
func sqlite(t *testing.T) *idem.Operation {
	t.Helper()
	dsn, _ := newDatabase(t)
	db := sqlx.MustOpen("sqlite", dsn+"&_pragma=foreign_keys(1)")
	t.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	return stores.Operation(t, "payments", store, idem.ExactlyOnce, idem.WithLogger(quiet))
}

func TestFailureOfATool(t *testing.T) {
	t.Parallel()
	leased := func(g idem.Guarantee, opts ...idem.OperationOption) func(*testing.T) *idem.Operation {
		return func(t *testing.T) *idem.Operation { t.Helper(); return operation(t, g, opts...) }
	}
	const (
		stored  = "run 1"
		again   = "run 2"
		unknown = "This request may have taken effect. It was interrupted, and its outcome is unknown. Find out what happened"
	)
	for _, row := range []struct {
		name              string
		open              func(*testing.T) *idem.Operation
		declined, timeout string // what the second call gets
	}{
		{"AtLeastOnce", leased(idem.AtLeastOnce), stored, again},
		{"PolicyRelease", leased(idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyRelease)), again, again},
		{"PolicyHold", leased(idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold)), unknown, unknown},
		{"AtMostOnce", leased(idem.AtMostOnce), stored, unknown},
		{"ExactlyOnce", sqlite, again, again},
	} {
		for name, fail := range failures {
			t.Run(row.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				server, runs := newServer(), new(counter)
				testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, row.open(t),
					func(context.Context, *mcp.CallToolRequest, transfer) (*mcp.CallToolResult, any, error) {
						res, err := fail(runs.Add(1))
						return res, nil, err
					}, idemmcp.WithoutPrincipal()))
				client := serve(t, server)
				first, second := call(t, client, "pay", request), call(t, client, "pay", request)
				first.want(t, true, "run 1")
				want := row.declined
				if strings.HasPrefix(name, "timeout") {
					want = row.timeout
				}
				second.want(t, true, want)
				if want == stored && second != first {
					t.Errorf("the duplicate got %v, the first call %v", second, first)
				}
			})
		}
	}
}

func TestErrorOfTheProtocolIsReplayed(t *testing.T) {
	t.Parallel()
	// The SDK would turn an error that idem.Permanent wraps into an error result.
	allPermanent := idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain })
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtLeastOnce, allPermanent),
		func(context.Context, *mcp.CallToolRequest, transfer) (*mcp.CallToolResult, any, error) {
			runs.Add(1)
			return nil, nil, &jsonrpc.Error{Code: 42, Message: "no such account"}
		}, idemmcp.WithoutPrincipal()))
	client := serve(t, server)
	for range 2 {
		_, err := tryCall(t, client, "pay", request)
		if e, ok := errors.AsType[*jsonrpc.Error](err); !ok || e.Code != 42 || runs.Load() != 1 {
			t.Errorf("%v after %d runs", err, runs.Load())
		}
	}
}

// The handler makes another call, which returns no result. The model must not see the error of that
// call.
func TestErrorOfANestedCallIsExplained(t *testing.T) {
	t.Parallel()
	for reason, want := range map[error]string{
		idem.ErrInProgress: "call again in 3 seconds with the same idempotency_key",
		idem.ErrStore:      "Call again in a few seconds with the same idempotency_key",
		idem.ErrMismatch:   "The request failed because of an internal server error.",

		idem.ErrResultOmitted: "It may have taken effect, and calling again will not help.", // the nested call succeeded
	} {
		server := newServer()
		testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtLeastOnce),
			func(context.Context, *mcp.CallToolRequest, transfer) (*mcp.CallToolResult, any, error) {
				return nil, nil, fmt.Errorf("charging: %w", &idem.Error{Reason: reason, Operation: "payments", RetryAfter: 2500e6})
			}, idemmcp.WithoutPrincipal(), idemmcp.WithLogger(quiet)))
		call(t, serve(t, server), "pay", request).want(t, true, want)
	}
}

// The database refuses to commit what the handler has written. The model must not see the error of
// the database.
func TestRefusedCommitIsAFault(t *testing.T) {
	t.Parallel()
	server, runs, op := newServer(), new(counter), sqlite(t)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op,
		func(ctx context.Context, req *mcp.CallToolRequest, in transfer) (*mcp.CallToolResult, int64, error) {
			tx, _ := idemsql.Tx(ctx)
			for _, statement := range []string{
				"CREATE TABLE accounts (id INTEGER PRIMARY KEY)",
				"CREATE TABLE payments (account INTEGER REFERENCES accounts (id) DEFERRABLE INITIALLY DEFERRED)",
				"INSERT INTO payments VALUES (7)",
			} {
				if _, err := tx.ExecContext(ctx, statement); err != nil {
					return nil, 0, err
				}
			}
			return runs.pay(ctx, req, in)
		}, idemmcp.WithoutPrincipal(), idemmcp.WithLogger(quiet)))
	call(t, serve(t, server), "pay", request).want(t, true, "The request failed because of an internal server error.")
}

func TestCallRunsOnceItsPreconditionIsMet(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		for _, precondition := range []error{
			mcp.URLElicitationRequiredError([]*mcp.ElicitParams{{Mode: "url", URL: "https://bank.example", ElicitationID: "1", Message: "Confirm"}}),
			&jsonrpc.Error{Code: mcp.CodeMissingRequiredClientCapabilities, Message: "elicitation is required"},
		} {
			var runs atomic.Int32
			server := newServer()
			testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, g),
				func(context.Context, *mcp.CallToolRequest, map[string]any) (*mcp.CallToolResult, int32, error) {
					if runs.Add(1) == 1 {
						return nil, 0, precondition
					}
					return nil, runs.Load(), nil
				}, idemmcp.WithoutPrincipal()))

			if got, err := tryCall(t, serve(t, server), "pay", request); err == nil {
				t.Errorf("%v: got %v, want %v", g, got, precondition)
			}
			for range 2 {
				call(t, serve(t, server), "pay", request).want(t, false, "2")
			}
		}
	}
}
