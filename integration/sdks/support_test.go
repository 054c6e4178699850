package sdks_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/replaytest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// decode reads a response body as the type's SDK does.
func decode[T any](t *testing.T, body string) *T {
	t.Helper()
	value := new(T)
	testenv.Must(t, json.Unmarshal([]byte(body), value))
	return value
}

func asJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// fragile returns a sample whose view may differ in a replay, but only if idem logs that.
func fragile[T any](name string, value T, view func(T) string) replaytest.Sample[T] {
	sample := replaytest.Result(name, value, view)
	sample.Fragile = true
	return sample
}

// replay returns what a duplicate receives with the default codec, and what idem logged.
func replay[T any](t *testing.T, result T) (replayed T, log *testenv.Log) {
	t.Helper()
	log = new(testenv.Log)
	op := stores.Operation(t, "provider", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	for range 2 {
		var err error
		replayed, err = idem.Execute(t.Context(), "k-1", func(context.Context) (T, error) { return result, nil }, idem.On(op))
		testenv.Must(t, err)
	}
	return replayed, log
}

func wantOneWarning(t *testing.T, log *testenv.Log, advice string) {
	t.Helper()
	if len(log.Lines("ignored field", advice)) != 1 {
		t.Errorf("got the log %q, want one warning with %q", log.Lines(), advice)
	}
}
