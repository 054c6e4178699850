package entrypoints_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemmcp"
)

// This test is here because the MCP module's own tests have no store with transactions.
func TestMCPToolRejectsPolicyCacheUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.SQLite)
	addTool := func(policy idem.FailurePolicy) error {
		op := stores.Operation(t, "transfers", store, idem.ExactlyOnce, idem.WithFailurePolicy(policy))
		pay := func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, struct{}, error) {
			return nil, struct{}{}, nil
		}
		return idemmcp.AddTool(mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil), &mcp.Tool{Name: "pay"}, op, pay, idemmcp.WithoutPrincipal())
	}

	if err := addTool(idem.PolicyCache); !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "use PolicyRelease") {
		t.Errorf("got %v, want an ErrConfig that recommends PolicyRelease", err)
	}
	testenv.Must(t, addTool(idem.PolicyRelease))
}
