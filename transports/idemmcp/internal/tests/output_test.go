package tests_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemmcp"
)

// The SDK decides: a stored output is replayed if a tool without idem could send it, and as that
// tool would.
func TestStoredOutputIsReplayedIfItStillFitsTheSchema(t *testing.T) {
	t.Parallel()
	outputs := []string{
		`{"id":"r-1"}`, `{"id":"r-1","fee":30}`, `{"id":9007199254740993}`, `{"id":"r-1","fee":0.5}`, `{"id":"r-1","fee":30.0}`,
		`{"id":"r-1","items":[{"n":18446744073709551615}]}`, `{}`, `null`,
	}
	schemas := []string{
		`{"type":"object"}`,
		`{"type":"object","properties":{"id":{"type":"string"}},"additionalProperties":false}`,
		`{"type":"object","properties":{"fee":{"type":"integer"}},"required":["fee"]}`,
		`{"type":"object","properties":{"fee":{"type":"integer","default":0}},"minProperties":2}`,
		`{"type":"object","properties":{"id":{"type":"integer","exclusiveMinimum":9007199254740992}}}`,
		`{"type":"object","properties":{"items":{"items":{"properties":{"n":{"type":"integer"}}}}}}`,
	}

	for _, output := range outputs {
		op, runs := operation(t, idem.AtLeastOnce), 0
		pay := func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
			runs++
			return nil, json.RawMessage(output), nil
		}
		unprotected := func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
			return nil, json.RawMessage(output), nil
		}

		for _, schema := range schemas { // each is that of a later version
			server := newServer()
			mcp.AddTool(server, &mcp.Tool{Name: "plain", OutputSchema: json.RawMessage(schema)}, unprotected)
			testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay", OutputSchema: json.RawMessage(schema)}, op, pay, idemmcp.WithoutPrincipal()))
			client := serve(t, server)

			want, misfit := tryCall(t, client, "plain", `{}`)
			got := call(t, client, "pay", `{"idempotency_key":"k"}`)
			t.Log(output, schema)
			if misfit != nil {
				got.want(t, true, "no longer available")
			} else if got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		if runs != 1 {
			t.Errorf("%s: the tool has run %d times, want once", output, runs)
		}
	}
}
