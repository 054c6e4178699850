package guide

import (
	"context"
	"errors"
	"fmt"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemmcp"
)

type Payment struct{ Cents int }

var (
	ctx            context.Context
	key, principal string
	server         *mcp.Server
	payments       *idem.Operation
)

var pay func(context.Context, *mcp.CallToolRequest, Payment) (*mcp.CallToolResult, string, error)
