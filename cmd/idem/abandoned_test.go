package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	shortWindow     = time.Millisecond
	chargeRetention = 30 * 24 * time.Hour
)

func windowedOperation(t *testing.T, address string, name idem.Alias) *idem.Operation {
	t.Helper()
	op, err := idem.New(name, open(t, address), idem.AtLeastOnce, idem.WithRerunWindow(shortWindow), idem.WithRetention(chargeRetention))
	testenv.Must(t, err)
	return op
}

// abandon makes a call that times out at the provider, and waits for its window to end.
func abandon(t *testing.T, op *idem.Operation, key string) {
	t.Helper()
	_, _ = idem.Execute(t.Context(), key, func(ctx context.Context) (receipt, error) {
		attempt, _ := idem.FromContext(ctx)
		_ = attempt.StepKey("charge")
		return receipt{}, context.DeadlineExceeded
	}, idem.On(op))
	time.Sleep(5 * shortWindow) // some stores round their clocks
}

func TestAbandonedChargeIsListedWithItsExpiryAndSettledWithoutARetry(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, name idem.Alias) {
		t.Helper()
		op := windowedOperation(t, address, name)
		on := func(args ...string) []string { return append(args, "--store", address, "--operation", string(name)) }
		month := func() string { return time.Now().Add(chargeRetention).UTC().Format(time.DateOnly) }
		earliest := month()
		hasExpiry := func(text string) bool { return strings.Contains(text, earliest) || strings.Contains(text, month()) }
		attempt(t, op, "refused", errors.New("too many requests"))
		abandon(t, op, "charged")
		abandon(t, op, "never-arrived")

		listed := command(t, on("list", "--status", "unknown")...).stdout
		if strings.Count(listed, "unknown") != 2 || strings.Contains(listed, "refused") || !hasExpiry(listed) {
			t.Errorf("got\n%swant the two charges, and the day on which they expire", listed)
		}
		if shown := command(t, on("show", "charged")...).stdout; !hasExpiry(shown) || strings.Contains(shown, "idem.RerunWindow") {
			t.Errorf("got\n%swant the day on which it expires, and the owner without its mark", shown)
		}

		for key, finding := range map[string][]string{"charged": {"--succeeded", `{"id":"ch_1","cents":500}`, "--no-check"}, "never-arrived": {"--not-run"}} {
			if got := command(t, on(append([]string{"resolve", key, "--why", "the bank says so", "--yes"}, finding...)...)...); got.status != 0 {
				t.Fatalf("%s: got %+v, want the status 0", key, got)
			}
		}
		if listed := command(t, on("list", "--status", "unknown")...).stdout; listed != "" {
			t.Errorf("got\n%swant nothing once they're settled", listed)
		}
		for key, want := range map[string]int{"charged": 0, "never-arrived": 1} {
			if _, runs, err := pay(t, op, key, nil); runs != want || err != nil {
				t.Errorf("%s: a retry ran %d times and returned %v, want %d and no error", key, runs, err, want)
			}
		}
	})
}

func TestStepOfAnAbandonedSagaCanBeCorrected(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := windowedOperation(t, address, "payments")
	saga := func(ctx context.Context) (string, error) {
		return idem.Step(ctx, "pay", func(context.Context) (string, error) { return "", context.DeadlineExceeded })
	}
	_, _ = idem.Execute(t.Context(), "pay-42", saga, idem.On(op))
	time.Sleep(5 * shortWindow)

	record, _, err := op.Inspect(t.Context(), "pay-42")
	testenv.Must(t, err)
	fence := strconv.FormatInt(record.Fence, 10)
	for _, finding := range [][]string{
		{"--step", "pay", "--succeeded", `"wrong"`, "--no-check"},
		{"--step", "pay", "--succeeded", `"tr_1"`, "--no-check", "--replace", "--fence", fence},
		{"--not-run"},
	} {
		if got := command(t, append([]string{"resolve", "pay-42", "--store", address, "--why", "ticket 7", "--yes"}, finding...)...); got.status != 0 {
			t.Fatalf("%q: got %+v, want the status 0", finding, got)
		}
	}
	if got, err := idem.Execute(t.Context(), "pay-42", saga, idem.On(op)); got != "tr_1" || err != nil {
		t.Errorf("the retry returned %q, %v, want the corrected result", got, err)
	}
}
