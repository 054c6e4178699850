package sdks_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/anthropics/anthropic-sdk-go"
	"github.com/anthropics/anthropic-sdk-go/packages/param"

	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

func TestRequestThatIsStoredAsJSONIsSentUnchanged(t *testing.T) {
	t.Parallel()
	const beyondFloat64 = "9007199254740993"
	message := decode[anthropic.Message](t, strings.Replace(messageBody, "1250", beyondFloat64, 1))
	request := asJSON(message.ToParam())

	asSent := func(stored json.RawMessage) string { return asJSON(param.Override[anthropic.MessageParam](stored)) }
	if got := asSent(json.RawMessage(request)); got != request || !strings.Contains(got, beyondFloat64) {
		t.Errorf("the SDK sends %s, want %s with the exact amount", got, request)
	}
	replaytest.Run(t, replaytest.Setting{}, replaytest.Result("request", json.RawMessage(request), asSent))
}
