package sdks_test

import (
	"fmt"
	"testing"

	cohere "github.com/cohere-ai/cohere-go/v2"

	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

const assistantMessageBody = `{"role":"assistant","region":"eu","content":[{"type":"text","text":"Refunding."}],
	"tool_calls":[{"id":"call_7","type":"function","function":{"name":"refund","arguments":"{\"cents\":1250}"}}]}`

func viewGetters(m *cohere.AssistantMessageResponse) string {
	call := m.GetToolCalls()[0].GetFunction()
	return asJSON([]any{call.GetName(), call.GetArguments(), m.GetContent()[0].GetText().GetText(), m.GetToolPlan()})
}

func TestFernGettersAreRightIfItsTypeIsUnchecked(t *testing.T) {
	t.Parallel()
	message := decode[cohere.AssistantMessageResponse](t, assistantMessageBody)
	replayed := replayUnchecked(t, message)
	if got, want := viewGetters(replayed), viewGetters(message); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFernMethodsNeverDifferSilently(t *testing.T) {
	t.Parallel()
	view := func(m *cohere.AssistantMessageResponse) string {
		return fmt.Sprint(viewGetters(m), m.Role(), m.GetExtraProperties(), m.String())
	}
	replaytest.Run(t, replaytest.Setting{}, fragile("message", decode[cohere.AssistantMessageResponse](t, assistantMessageBody), view))
}
