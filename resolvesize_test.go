package idem_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestResolvedResultThatIsLeftOutIsLogged(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	op := newOperation(t, idem.AtMostOnce, idem.WithMaxResultSize(100), idem.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	timesOut := func(context.Context) (string, error) { return "", context.DeadlineExceeded }
	_, _ = idem.Execute(t.Context(), "pay-42", timesOut, idem.On(op))

	testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.Succeeded(strings.Repeat("x", 200))))
	if !strings.Contains(log.String(), "only the success is stored") {
		t.Errorf("got the log %q, want a line on the result", log.String())
	}
	_, err := idem.Execute(t.Context(), "pay-42", timesOut, idem.On(op))
	wantError(t, err, idem.ErrResultOmitted)
}
