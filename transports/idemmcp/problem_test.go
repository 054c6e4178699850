package idemmcp

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem/internal/testenv/suites/refusals"
)

func toolWithLogger(logger *slog.Logger) *protectedTool {
	return &protectedTool{name: "pay", logger: logger, keyArgument: "idempotency_key"}
}

func describeAnswer(a answer) string {
	return fmt.Sprintf("%v, %q", a.Result.Meta[metaCodeKey], a.Result.Content[0].(*mcp.TextContent).Text)
}

func TestEveryReasonHasItsRecordedResponse(t *testing.T) {
	t.Parallel()
	refusals.Check(t, "testdata/refusals/tool.txt", func(logger *slog.Logger, err error) string {
		return describeAnswer(toolWithLogger(logger).answerForError(t.Context(), "k", err))
	})
}

func TestEveryReasonOfANestedCallHasItsRecordedResponse(t *testing.T) {
	t.Parallel()
	refusals.Check(t, "testdata/refusals/nested.txt", func(logger *slog.Logger, err error) string {
		return describeAnswer(toolWithLogger(logger).hideInternalError(t.Context(), "k", newAnswer[any](nil, nil, err)))
	})
}
