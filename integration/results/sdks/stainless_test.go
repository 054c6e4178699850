package sdks_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/anthropics/anthropic-sdk-go"
	"github.com/openai/openai-go"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

const (
	messageBody = `{"id":"msg_7","type":"message","role":"assistant","stop_reason":"tool_use","usage":{"input_tokens":0},
		"content":[{"type":"tool_use","id":"call_7","name":"refund","input":{"order":7,"cents":1250}}]}`
	completionBody = `{"id":"chat_7","created":0,"choices":[{"finish_reason":"tool_calls","message":{"content":null,
		"tool_calls":[{"id":"call_7","type":"function","function":{"name":"refund","arguments":"{\"cents\":1250}"}}]}}]}`
)

type Reply struct{ anthropic.Message }

func (r Reply) MarshalBinary() ([]byte, error)     { return []byte(r.RawJSON()), nil }
func (r *Reply) UnmarshalBinary(body []byte) error { return r.UnmarshalJSON(body) }

// Completion is the same wrapper for the older style, in which RawJSON is a method of the JSON
// field.
type Completion struct{ openai.ChatCompletion }

func (c Completion) MarshalBinary() ([]byte, error)     { return []byte(c.JSON.RawJSON()), nil }
func (c *Completion) UnmarshalBinary(body []byte) error { return c.UnmarshalJSON(body) }

func viewMessage(m *anthropic.Message) string {
	call, _ := m.Content[0].AsAny().(anthropic.ToolUseBlock)
	return fmt.Sprint(call.Name, string(call.Input), asJSON(m.ToParam()), m.Usage.JSON.InputTokens.Valid(), m.RawJSON())
}

func viewCompletion(c *openai.ChatCompletion) string {
	return fmt.Sprint(c.JSON.Created.IsMissing(), c.JSON.Usage.IsMissing(), c.JSON.ID.Raw(), c.JSON.RawJSON())
}

type conversation struct {
	Turns []*anthropic.Message `json:"-"`
}

func TestStainlessAccessorsNeverDifferSilently(t *testing.T) {
	t.Parallel()
	message := decode[anthropic.Message](t, messageBody)
	replaytest.Run(t, replaytest.Setting{},
		fragile("newer style", message, viewMessage),
		fragile("older style", decode[openai.ChatCompletion](t, completionBody), viewCompletion),
		fragile("in a field that JSON skips", conversation{[]*anthropic.Message{message}}, func(c conversation) string { return viewMessage(c.Turns[0]) }),
	)
}

func TestStainlessResultKeepsItsFieldsIfItsTypeIsUnchecked(t *testing.T) {
	t.Parallel()
	message := decode[anthropic.Message](t, messageBody)
	replayed := replayUnchecked(t, message)
	if got, want := asJSON(replayed), asJSON(message); got != want {
		t.Errorf("got the fields %s, want %s", got, want)
	}
}

func TestUncheckedSDKTypeDoesNotHideTheProgramsOwnLoss(t *testing.T) {
	t.Parallel()
	type quote struct {
		Message *anthropic.Message
		cents   int
	}
	_, log, _ := replay(t, quote{Message: decode[anthropic.Message](t, messageBody), cents: 1250}, idem.WithUncheckedType[anthropic.Message]())
	wantOneWarning(t, log, "quote.cents")
}

func TestWrappedStainlessResultKeepsItsAccessors(t *testing.T) {
	t.Parallel()
	reply, completion := decode[Reply](t, messageBody), decode[Completion](t, completionBody)
	replaytest.Run(t, replaytest.Setting{},
		replaytest.Result("newer style", *reply, func(r Reply) string { return viewMessage(&r.Message) }),
		replaytest.Result("behind a pointer", reply, func(r *Reply) string { return viewMessage(&r.Message) }),
		replaytest.Result("older style", *completion, func(c Completion) string { return viewCompletion(&c.ChatCompletion) }),
	)
}

// The manual rules out the wrapper for streamed replies.
func TestStreamedReplyNeedsATypeOfTheProgramsOwn(t *testing.T) {
	t.Parallel()
	var stream openai.ChatCompletionAccumulator
	stream.AddChunk(*decode[openai.ChatCompletionChunk](t, `{"id":"chat_7","choices":[{"delta":{
		"tool_calls":[{"id":"call_7","function":{"name":"refund","arguments":"{}"}}]}}]}`))

	type toolCall struct{ Name, Arguments string }
	function := stream.Choices[0].Message.ToolCalls[0].Function
	replaytest.Run(t, replaytest.Setting{},
		replaytest.Result("copied", toolCall{function.Name, function.Arguments}, func(c toolCall) string { return c.Name + c.Arguments }),
		fragile("wrapped", Completion{stream.ChatCompletion}, func(c Completion) string { return asJSON(c.Choices) }),
	)
}

func TestManualShowsTheWrapperThatIsTested(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/stored-types.md")
	testenv.Must(t, err)
	source, err := os.ReadFile("stainless_test.go")
	testenv.Must(t, err)
	if wrapper := regexp.MustCompile("type Reply [^`]+").FindString(string(page)); wrapper == "" || !strings.Contains(string(source), wrapper) {
		t.Errorf("the manual's wrapper isn't in this file:\n%s", wrapper)
	}
}
