package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestWholeOutcomeIsRefusedIfAResumableCallsStepCanBeSettled(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op, err := idem.New("payments", open(t, address), idem.AtLeastOnce, idem.WithRerunWindow(shortWindow))
	testenv.Must(t, err)
	var saved atomic.Value
	charge, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (string, error) {
		id, err := idem.Step(ctx, "pay", func(context.Context) (string, error) { return "", context.DeadlineExceeded })
		if err == nil {
			saved.Store(id)
		}
		return id, err
	}, idem.UntilDone())
	testenv.Must(t, err)
	for _, key := range []string{"by-step", "by-hand", "unsent"} {
		_, _ = charge(t.Context(), key)
		time.Sleep(2 * shortWindow)
		_, _ = charge(t.Context(), key)
	}

	shown := parse[recordJSON](t, command(t, "show", "by-step", "--json", "--interrupted", "--step", "pay", "--purpose", "p", "--store", address))
	bare := command(t, "show", "by-step", "--step", "pay", "--purpose", "p", "--store", address)
	if shown.StepKey+"\n" != bare.stdout || len(shown.Interrupted) != 1 {
		t.Errorf("got %+v, want the step and the key %q", shown, bare.stdout)
	}

	wantChange(t, address, exitFailed, `--step "pay" --succeeded RESULT`, "resolve", "by-step", "--succeeded", `"ch_1"`)
	wantChange(t, address, exitFailed, "skip the rest of its function", "resolve", "by-step", "--failed", "declined")
	wantChange(t, address, exitFailed, "add --skip-steps", "resolve", "by-step", "--succeeded", `"ch_1"`, "--no-check")
	wantChange(t, address, exitDone, "remaining steps will never run", "resolve", "by-hand", "--failed", "declined", "--skip-steps")
	wantChange(t, address, exitFailed, "no other result", "resolve", "by-step", "--step", "pay", "--succeeded", `"ch_1"`)
	wantChange(t, address, exitDone, "Step recorded", "resolve", "by-step", "--step", "pay", "--succeeded", `"ch_1"`, "--no-check")
	wantChange(t, address, exitDone, "The call continues", "resolve", "by-step", "--not-run")
	wantChange(t, address, exitDone, "Recorded as not run", "resolve", "unsent", "--not-run")

	after := parse[recordJSON](t, command(t, "show", "by-step", "--json", "--store", address))
	if after.Guarantee != "at-least-once" || !after.ClaimedAt.Equal(shown.ClaimedAt) {
		t.Errorf("got %+v, want the call's own guarantee and the start %v", after, shown.ClaimedAt)
	}
	if err := op.ResumeOnce(t.Context()); err != nil || saved.Load() != "ch_1" {
		t.Errorf("got %v, and saved %v, want ch_1", err, saved.Load())
	}
}

func TestCommandRetriesTheDeadLettersWithOneError(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "events", idem.AtLeastOnce)
	causes := map[string]string{"ev-1": "no topic", "ev-2": "no topic", "ev-3": "a decline"}
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(_ context.Context, key string) error {
		return idem.Permanent(errors.New("failed with " + causes[key]))
	})
	testenv.Must(t, err)
	for key := range causes {
		testenv.Must(t, errors.Join(publish(t.Context(), key), op.Drain(t.Context())))
	}

	retry := []string{"retry", "--operation", "events", "--function", "publish", "--dead-letters"}
	unconfirmed := command(t, append(retry, "--why", "ticket 7", "--store", address)...)
	if unconfirmed.status != exitNotChanged || !strings.Contains(unconfirmed.stdout, "failed with a decline") {
		t.Errorf("got %+v, want the errors and no change", unconfirmed)
	}
	wantChange(t, address, exitDone, "Jobs now due: 2", append(retry, "--error", "no topic")...)
	wantChange(t, address, exitNotChanged, "none of these errors", append(retry, "--error", "no topic")...)

	for flags, want := range map[string]int{"--dead-letters": 1, "--since=1h": 3, "--until=1h": 0, "--key=ev-3": 1} {
		if page := parse[struct{ Records []recordJSON }](t, command(t, "list", flags, "--json", "--store", address)); len(page.Records) != want {
			t.Errorf("%s: got %+v, want %d records", flags, page.Records, want)
		}
	}
}
