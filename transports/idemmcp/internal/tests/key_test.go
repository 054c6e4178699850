package tests_test

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemmcp"
)

type transfer struct {
	To      string `json:"to"                jsonschema:"It says who gets the money."`
	Amount  int    `json:"amount"`
	Comment string `json:"comment,omitempty"`
}

// counter is a handler that answers with the number of its run.
type counter struct{ atomic.Int64 }

func (c *counter) pay(context.Context, *mcp.CallToolRequest, transfer) (*mcp.CallToolResult, int64, error) {
	return nil, c.Add(1), nil
}

func TestCallWithoutAKeyIsToldWhatToSend(t *testing.T) {
	t.Parallel()
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtLeastOnce), runs.pay, idemmcp.WithLogger(quiet)))
	client := serve(t, server)
	for _, key := range []string{``, `,"idempotency_key":""`} {
		call(t, client, "pay", `{"to":"a","amount":5`+key+`}`).want(t, true,
			"This call did nothing because the idempotency_key argument is missing", "Always send this. For each new request, make up a new key")
	}
	for _, key := range []string{" ", "ä", strings.Repeat("k", 256)} {
		call(t, client, "pay", `{"to":"a","amount":5,"idempotency_key":"`+key+`"}`).want(t, true,
			"This call did nothing because the idempotency_key argument is invalid: the key must be 1 to 255 printable ASCII characters.")
	}
	if n := runs.Load(); n != 0 {
		t.Errorf("the handler has run %d times", n)
	}
}

func TestKeyCanBeInTheMetadata(t *testing.T) {
	t.Parallel()
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtLeastOnce), runs.pay, idemmcp.WithoutPrincipal()))
	client := serve(t, server)
	send := func(meta, argument string) string {
		res, err := client.CallTool(t.Context(), &mcp.CallToolParams{
			Name: "pay", Meta: mcp.Meta{"idempotency_key": meta}, Arguments: json.RawMessage(`{"to":"a","amount":5` + argument + `}`),
		})
		testenv.Must(t, err)
		return text(t, res.StructuredContent)
	}
	for _, row := range []struct{ meta, argument, want string }{
		{"k-1", ``, "1"},
		{"k-1", ``, "1"},
		{"k-2", ``, "2"},
		{"k-1", `,"idempotency_key":"k-3"`, "3"},
		{"k-4", `,"idempotency_key":"k-3"`, "3"},
	} {
		if got := send(row.meta, row.argument); got != row.want {
			t.Errorf("_meta %s%s: run %s, want %s", row.meta, row.argument, got, row.want)
		}
	}
}

func TestReusedKeyIsRefused(t *testing.T) {
	t.Parallel()
	server, runs, op := newServer(), new(counter), operation(t, idem.AtLeastOnce)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op, runs.pay, idemmcp.WithoutPrincipal()))
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "send"}, op, runs.pay, idemmcp.WithoutPrincipal(), idemmcp.WithComparedArguments("to", "amount")))
	client := serve(t, server)
	call(t, client, "pay", `{"to":"a","amount":5,"idempotency_key":"k"}`).want(t, false, "1")
	for _, other := range []string{`{"to":"a","amount":6,"idempotency_key":"k"}`, `{"to":"a","amount":5,"comment":"x","idempotency_key":"k"}`} {
		call(t, client, "pay", other).want(t, true, "This call did nothing", "For a new request, use a new key.")
	}
	call(t, client, "pay", `{"comment":"","amount":5.0,"to":"a","idempotency_key":"k"}`).want(t, false, "1")

	call(t, client, "send", `{"to":"a","amount":5,"idempotency_key":"k"}`).want(t, false, "2") // another tool has its own keys
	call(t, client, "send", `{"to":"a","amount":5,"comment":"x","idempotency_key":"k"}`).want(t, false, "2")
	call(t, client, "send", `{"to":"b","amount":5,"idempotency_key":"k"}`).want(t, true, "For a new request, use a new key.")
}

func TestArgumentThatIdentifiesTheRequestCanBeTheKey(t *testing.T) {
	t.Parallel()
	server, runs := newServer(), new(counter)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, operation(t, idem.AtLeastOnce), runs.pay,
		idemmcp.WithoutPrincipal(), idemmcp.WithKeyArgument("to")))
	client := serve(t, server)
	for range 2 {
		call(t, client, "pay", `{"to":"a","amount":5}`).want(t, false, "1")
	}
	call(t, client, "pay", `{"to":"b","amount":5}`).want(t, false, "2")
	call(t, client, "pay", `{"amount":5}`).want(t, true, "This call did nothing because the to argument is missing. It says who gets the money.")
}

func TestClientsSeeTheKeyAndTheHint(t *testing.T) {
	t.Parallel()
	type ship struct {
		Order string `json:"order"           jsonschema:"the order"`
		Key   string `json:"idempotency_key"` //nolint:tagliatelle // the name of the argument
	}
	server, op := newServer(), operation(t, idem.AtLeastOnce)
	handler := func(context.Context, *mcp.CallToolRequest, ship) (*mcp.CallToolResult, any, error) {
		return nil, nil, nil
	}
	anything := func(context.Context, *mcp.CallToolRequest, any) (*mcp.CallToolResult, any, error) {
		return nil, nil, nil
	}
	own := &mcp.Tool{
		Name: "own", Annotations: &mcp.ToolAnnotations{Title: "Own"},
		InputSchema: map[string]any{"type": "object", "properties": map[string]any{"a": map[string]any{"type": "integer"}}},
	}
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "ship"}, op, handler))
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "ship_order"}, op, handler, idemmcp.WithKeyArgument("order")))
	testenv.Must(t, idemmcp.AddTool(server, own, op, anything))
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "any"}, op, anything))
	if own.Annotations.IdempotentHint || len(own.InputSchema.(map[string]any)["properties"].(map[string]any)) != 1 {
		t.Errorf("AddTool has changed the tool of its caller: %+v", own)
	}

	list, err := serve(t, server).ListTools(t.Context(), nil)
	testenv.Must(t, err)
	const description = "Always send this. For each new request, make up a new key from the request's purpose and ten random letters and digits. " +
		"To retry a request, for example after a timeout, send the same key and the same arguments so that it runs only once."
	key := map[string]any{"type": "string", "description": description}
	order := map[string]any{"type": "string", "description": "the order"}
	for _, tool := range list.Tools {
		if !tool.Annotations.IdempotentHint {
			t.Errorf("%s has no idempotentHint", tool.Name)
		}
		want := map[string]map[string]any{
			"ship":       {"order": order, "idempotency_key": key},
			"ship_order": {"order": order, "idempotency_key": map[string]any{"type": "string"}},
			"own":        {"a": map[string]any{"type": "integer"}, "idempotency_key": key},
			"any":        {"idempotency_key": key},
		}[tool.Name]
		if got := tool.InputSchema.(map[string]any)["properties"]; !reflect.DeepEqual(got, any(want)) {
			t.Errorf("%s has the arguments %v, want %v", tool.Name, got, want)
		}
	}
	if len(list.Tools) != 4 {
		t.Errorf("the server lists %d tools", len(list.Tools))
	}
}

type upload struct {
	File *struct {
		ID  string `json:"fileId"`
		URL string `json:"downloadUrl"`
	} `json:"file"`
	Labels map[string]string `json:"labels,omitempty"`
}

func TestComparedArgumentCanBeAPath(t *testing.T) {
	t.Parallel()
	server, op, runs := newServer(), operation(t, idem.AtLeastOnce), new(counter)
	add := func(paths ...string) error {
		return idemmcp.AddTool(server, &mcp.Tool{Name: "print"}, op, func(context.Context, *mcp.CallToolRequest, upload) (*mcp.CallToolResult, int64, error) {
			return nil, runs.Add(1), nil
		}, idemmcp.WithoutPrincipal(), idemmcp.WithComparedArguments(paths...))
	}
	for _, wrong := range []string{"file.id", "files.fileId", "file.", ".file", "file.fileId.more", "labels..tray"} {
		if err := add(wrong); !errors.Is(err, idem.ErrConfig) {
			t.Errorf("%s: got %v, want ErrConfig", wrong, err)
		}
	}

	testenv.Must(t, add("file.fileId", "labels.tray"))
	client := serve(t, server)
	send := func(id, url, tray string) string {
		return `{"file":{"fileId":"` + id + `","downloadUrl":"` + url + `"},"labels":{"tray":"` + tray + `"},"idempotency_key":"k"}`
	}
	call(t, client, "print", send("f1", "first", "a")).want(t, false, "1")
	call(t, client, "print", send("f1", "second", "a")).want(t, false, "1")
	call(t, client, "print", send("f2", "first", "a")).want(t, true, "For a new request, use a new key.")
	call(t, client, "print", send("f1", "first", "b")).want(t, true, "For a new request, use a new key.")
}
