package recipes_test

// This file follows serve-rpc.md on a tool that's already in use.

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemmcp"
)

type toolInput struct {
	Invoice string `json:"invoice"`
	Memo    string `json:"memo"`
}

// A toolCall builds the request that an agent sends for an order.
type toolCall func(order string) *mcp.CallToolParams

func keyInTheArguments(order string) *mcp.CallToolParams {
	arguments := map[string]string{"invoice": order, "memo": "tea", idemmcp.DefaultKeyArgument: "key-of-" + order}
	return &mcp.CallToolParams{Name: "pay", Arguments: arguments}
}

func keyInMeta(order string) *mcp.CallToolParams {
	meta := mcp.Meta{idemmcp.DefaultKeyArgument: "key-of-" + order}
	return &mcp.CallToolParams{Name: "pay", Arguments: toolInput{Invoice: order, Memo: "tea"}, Meta: meta}
}

func keyChosenByTheApplication(order string) *mcp.CallToolParams {
	call := keyInMeta(order)
	call.Meta[idemmcp.DefaultKeyArgument] = "task-for-" + order
	return call
}

func invoiceWithoutAKey(order string) *mcp.CallToolParams {
	return &mcp.CallToolParams{Name: "pay", Arguments: toolInput{Invoice: order, Memo: "tea"}}
}

func toolPrincipal(name string) idemmcp.Option {
	return idemmcp.WithPrincipal(func(*mcp.CallToolRequest) (string, error) { return name, nil })
}

func servingTool(call toolCall, former idem.Option, opts ...idemmcp.Option) version {
	return func(p *process) endpoint {
		pay := func(ctx context.Context, _ *mcp.CallToolRequest, in toolInput) (*mcp.CallToolResult, any, error) {
			id, err := p.fulfill(ctx, in.Invoice)
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: id}}}, nil, err
		}
		server := mcp.NewServer(&mcp.Implementation{Name: "shop"}, nil)
		logged := append([]idemmcp.Option{idemmcp.WithLogger(p.log.Logger())}, opts...)
		testenv.Must(p.t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, p.ordersOpWithFormerKey(former), pay, logged...))

		serverEnd, agentEnd := mcp.NewInMemoryTransports()
		must(server.Connect(p.ctx, serverEnd, nil))
		agent := must(mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(p.ctx, agentEnd, nil))
		context.AfterFunc(p.ctx, func() { agent.Close() })
		return func(ctx context.Context, order string) (string, error) {
			result, err := agent.CallTool(ctx, call(order))
			if err != nil {
				return "", err
			}
			return paymentInToolResult(result)
		}
	}
}

func paymentInToolResult(result *mcp.CallToolResult) (string, error) {
	content, isText := result.Content[0].(*mcp.TextContent)
	switch {
	case !isText:
		return "", fmt.Errorf("unexpected content %T", result.Content[0])
	case !result.IsError:
		return content.Text, nil
	case content.Text == errDeclined.Error():
		return "", errDeclined
	case result.Meta["idempotency_code"] == "key_reused":
		return "", idem.ErrMismatch
	}
	return "", errors.New(content.Text)
}

func TestToolsKeyCanMoveToMeta(t *testing.T) {
	t.Parallel()
	expectNoHarm(t, map[string]deployment{"the same key": {servingTool(keyInTheArguments, nil), servingTool(keyInMeta, nil)}})
}

func TestToolWithANewKeyOrPrincipalRunsEveryOrderAgain(t *testing.T) {
	t.Parallel()
	old := servingTool(keyInTheArguments, nil)
	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"WithKeyArgument":       {old, servingTool(invoiceWithoutAKey, nil, idemmcp.WithKeyArgument("invoice"))},
		"the application's key": {old, servingTool(keyChosenByTheApplication, nil)},
		"a first principal":     {old, servingTool(keyInTheArguments, nil, toolPrincipal("ann"))},
		"a shared principal":    {servingTool(keyInTheArguments, nil, toolPrincipal("ann")), servingTool(keyInTheArguments, nil, toolPrincipal("acme"))},
	})
}

func TestToolsFormerKeyProtectsEveryOrder(t *testing.T) {
	t.Parallel()
	expectNoHarm(t, map[string]deployment{
		"a first principal": {servingTool(keyInTheArguments, nil), servingTool(keyInTheArguments, hadNoPrincipal, toolPrincipal("ann"))},
	})
}

func TestToolThatComparesFewerArgumentsRejectsEarlierOrders(t *testing.T) {
	t.Parallel()
	expectMismatches(t, map[string]deployment{
		"the invoice alone": {servingTool(keyInTheArguments, nil), servingTool(keyInTheArguments, nil, idemmcp.WithComparedArguments("invoice"))},
	})
}
