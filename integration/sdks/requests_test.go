package sdks_test

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/anthropics/anthropic-sdk-go"
	"github.com/anthropics/anthropic-sdk-go/packages/param"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/replaytest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The manual rules out request types for this reason.
func TestJobThatCannotReadItsRequestIsKeptAndReported(t *testing.T) {
	t.Parallel()
	log := new(testenv.Log)
	op := stores.Operation(t, "jobs", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))

	var ran atomic.Bool
	key := idem.KeyOf(func(anthropic.MessageParam) string { return "turn-7" })
	enqueue, err := idem.Later(op, "answer", key, func(context.Context, anthropic.MessageParam) error {
		ran.Store(true)
		return nil
	})
	testenv.Must(t, err)
	testenv.Must(t, enqueue(t.Context(), decode[anthropic.Message](t, messageBody).ToParam()))
	testenv.Must(t, op.Drain(t.Context()))

	if ran.Load() {
		t.Error("the job ran with a copy that differs from its input")
	}
	if len(log.Lines("not resumed", ",json")) != 1 {
		t.Errorf("got the log %q, want the message that the manual describes", log.Lines())
	}
	record, found, err := op.Inspect(t.Context(), "turn-7", idem.WithScope("answer"))
	if err != nil || !found || record.State != driver.StateReleased {
		t.Errorf("got %+v, %v; want a waiting job", record, err)
	}
}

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
