package idemmcp_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemmcp"
)

func TestWrongArgumentsAreRefused(t *testing.T) {
	t.Parallel()
	server, op, pay, runs := newServer(), operation(t, idem.AtLeastOnce), &mcp.Tool{Name: "pay"}, new(counter)
	with := func(opts ...idemmcp.Option) error { return idemmcp.AddTool(server, pay, op, runs.pay, opts...) }
	ofText := func(context.Context, *mcp.CallToolRequest, string) (*mcp.CallToolResult, any, error) {
		return nil, nil, nil
	}
	ofFuncs := func(context.Context, *mcp.CallToolRequest, any) (*mcp.CallToolResult, func(), error) {
		return nil, nil, nil
	}
	var none mcp.ToolHandlerFor[transfer, any]
	for says, err := range map[string]error{
		"the server is nil: use mcp.NewServer":            idemmcp.AddTool(nil, pay, op, runs.pay),
		"the tool has no name":                            idemmcp.AddTool(server, &mcp.Tool{}, op, runs.pay),
		"the tool has no name: use":                       idemmcp.AddTool(server, nil, op, runs.pay),
		`the handler of the tool "pay" is nil`:            idemmcp.AddTool(server, pay, op, none),
		"the operation is nil":                            idemmcp.AddTool(server, pay, nil, runs.pay),
		"the input must be an object: use a struct":       idemmcp.AddTool(server, pay, op, ofText),
		"the output schema":                               idemmcp.AddTool(server, pay, op, ofFuncs),
		"an option must not be nil":                       with(nil),
		"WithPrincipal: the argument must not be nil":     with(idemmcp.WithPrincipal(nil)),
		"WithLogger: the argument must not be nil":        with(idemmcp.WithLogger(nil)),
		"WithStatusTool: the name is blank":               with(idemmcp.WithStatusTool(" ")),
		"WithKeyArgument: the name is blank":              with(idemmcp.WithKeyArgument("")),
		`WithKeyArgument: the tool has no argument "id"`:  with(idemmcp.WithKeyArgument("id")),
		`the argument "amount" contains the key`:          with(idemmcp.WithKeyArgument("amount")),
		"WithComparedArguments: name an argument":         with(idemmcp.WithComparedArguments()),
		`WithComparedArguments: the tool has no argument`: with(idemmcp.WithComparedArguments("amont")),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
	list, err := serve(t, server).ListTools(t.Context(), nil)
	testenv.Must(t, err)
	if len(list.Tools) != 0 {
		t.Errorf("a refused tool was added: %v", list.Tools)
	}
}
