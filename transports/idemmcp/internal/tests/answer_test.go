package tests_test

import (
	"context"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemmcp"
)

// addBoth adds the same tool twice: unchanged, and protected.
func addBoth[Out any](t *testing.T, server *mcp.Server, op *idem.Operation, name string, res *mcp.CallToolResult, out Out) {
	t.Helper()
	handler := func(context.Context, *mcp.CallToolRequest, any) (*mcp.CallToolResult, Out, error) {
		if res == nil {
			return nil, out, nil
		}
		fresh := *res
		return &fresh, out, nil
	}
	mcp.AddTool(server, &mcp.Tool{Name: name}, handler)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: name + "_protected"}, op, handler, idemmcp.WithoutPrincipal()))
}

func TestProtectedToolAnswersLikeAnUnprotectedOne(t *testing.T) {
	t.Parallel()
	server, op := newServer(), operation(t, idem.AtLeastOnce)
	content := &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "paid"}, &mcp.ResourceLink{URI: "file:///receipt", Name: "r"}}}
	addBoth(t, server, op, "struct", nil, receipt{"1 < 2", 1 << 60})
	addBoth(t, server, op, "pointer", nil, &receipt{"r", 5})
	addBoth(t, server, op, "nil_pointer", nil, (*receipt)(nil))
	addBoth(t, server, op, "map", nil, map[string]int{"b": 1, "a": 2})
	addBoth(t, server, op, "nil_map", nil, map[string]int(nil))
	addBoth(t, server, op, "list", nil, []receipt{{"r", 5}})
	addBoth(t, server, op, "nil_list", nil, []receipt(nil))
	addBoth(t, server, op, "number", nil, 5)
	addBoth(t, server, op, "content", content, receipt{"r", 5})
	addBoth(t, server, op, "content_and_list", content, []int{5})
	addBoth[any](t, server, op, "content_only", content, nil)
	addBoth[any](t, server, op, "nothing", nil, nil)
	addBoth[any](t, server, op, "any", nil, receipt{"r", 5})
	client := serve(t, server)
	tools, err := client.ListTools(t.Context(), nil)
	testenv.Must(t, err)
	schemas := map[string]string{}
	for _, tool := range tools.Tools {
		schemas[tool.Name] = text(t, tool.OutputSchema)
	}
	for name, schema := range schemas {
		protected, ok := schemas[name+"_protected"]
		if !ok {
			continue
		}
		if protected != schema {
			t.Errorf("%s has the output schema %s, want %s", name, protected, schema)
		}
		want := call(t, client, name, `{}`)
		for _, which := range []string{"the first call", "the duplicate"} {
			if got := call(t, client, name+"_protected", `{"idempotency_key":"k"}`); got != want {
				t.Errorf("%s: %s got %+v, want %+v", name, which, got, want)
			}
		}
	}
}

func TestDuplicatesWaitForTheFirstCall(t *testing.T) {
	t.Parallel()
	const duplicates = 8
	begun, finish := make(chan struct{}, 1+duplicates), make(chan struct{})
	op := operation(t, idem.AtLeastOnce, idem.WithWait(time.Hour), idem.WithObserver(idem.Observer{
		Begin: func(ctx context.Context, _ idem.Info) context.Context { begun <- struct{}{}; return ctx },
	}))
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op,
		func(ctx context.Context, req *mcp.CallToolRequest, in transfer) (*mcp.CallToolResult, int64, error) {
			<-finish
			return runs.pay(ctx, req, in)
		}, idemmcp.WithoutPrincipal()))
	client := serve(t, server)
	var calls sync.WaitGroup
	for range 1 + duplicates {
		calls.Go(func() { call(t, client, "pay", request).want(t, false, "1") })
	}
	for range 1 + duplicates {
		<-begun
	}
	close(finish)
	calls.Wait()
}

// A tool that asks the client for input runs again when the client has answered.
func TestToolCanAskForInput(t *testing.T) {
	t.Parallel()
	for name, op := range map[string]*idem.Operation{"AtLeastOnce": operation(t, idem.AtLeastOnce), "ExactlyOnce": sqlite(t)} {
		server, runs := newServer(), new(counter)
		testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op,
			func(_ context.Context, req *mcp.CallToolRequest, _ transfer) (*mcp.CallToolResult, any, error) {
				runs.Add(1)
				if req.Params.InputResponses == nil {
					return &mcp.CallToolResult{InputRequests: mcp.InputRequestMap{"sure": &mcp.ElicitParams{Message: "Are you sure?"}}}, nil, nil
				}
				answer := req.Params.InputResponses["sure"].(*mcp.ElicitResult)
				return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "the user said " + answer.Action}}}, nil, nil
			}, idemmcp.WithoutPrincipal()))
		client := connectWith(t, overHTTP(listen(t, server)), &mcp.ClientOptions{
			ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
				return &mcp.ElicitResult{Action: "accept"}, nil
			},
		})
		for range 2 {
			call(t, client, "pay", request).want(t, false, "the user said accept")
		}
		if n := runs.Load(); n != 2 {
			t.Errorf("%s: got %d runs, want 2", name, n)
		}
	}
}

func TestModelIsToldNotToRepeatARequestWhoseAnswerIsLost(t *testing.T) {
	t.Parallel()
	server, runs := newServer(), new(counter)
	op := operation(t, idem.AtLeastOnce, idem.WithMaxResultSize(1))
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op, runs.pay,
		idemmcp.WithoutPrincipal(), idemmcp.WithLogger(quiet), idemmcp.WithStatusTool("payment_status")))
	client := serve(t, server)
	call(t, client, "pay", request).want(t, false, "1")
	call(t, client, "pay", request).want(t, true, "This request already ran", "Do not send it again. Call payment_status")
	testenv.Must(t, op.Forget(t.Context(), "k", idemmcp.KeyOptions("pay", "")...))
	call(t, client, "pay", request).want(t, false, "2")
}

func TestModelIsToldNotToRepeatARequestWhoseOutputCannotBeEncoded(t *testing.T) {
	t.Parallel()
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtLeastOnce),
		func(context.Context, *mcp.CallToolRequest, transfer) (*mcp.CallToolResult, float64, error) {
			runs.Add(1)
			return nil, math.NaN(), nil
		}, idemmcp.WithoutPrincipal()))
	client := serve(t, server)
	for range 2 {
		call(t, client, "pay", request).want(t, true, "The tool finished its work, but its output could not be encoded. Do not repeat the request.")
	}
	if n := runs.Load(); n != 1 {
		t.Errorf("the handler has run %d times", n)
	}
}

func TestOutageOfTheStoreIsExplained(t *testing.T) {
	t.Parallel()
	memory := stores.Memory(t)
	op := stores.Operation(t, "payments", outage.Down{Driver: memory}, idem.AtLeastOnce, idem.WithLogger(quiet))
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op, runs.pay, idemmcp.WithoutPrincipal(), idemmcp.WithLogger(quiet)))
	call(t, serve(t, server), "pay", request).want(t, true, "Call again in a few seconds with the same idempotency_key and the same arguments.")
	if n := runs.Load(); n != 0 {
		t.Errorf("the handler has run %d times", n)
	}
}
