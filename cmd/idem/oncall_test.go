package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

func TestKeyOfACallWithStepsIsNeverSilentlyWrong(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payouts", idem.AtMostOnce)
	var inside, outside string
	for _, tenant := range []string{"acme", "globex"} {
		_ = idem.Do(t.Context(), tenant, func(ctx context.Context) error {
			run, _ := idem.FromContext(ctx)
			inside, outside = run.StepKey("payout", "pay"), run.StepKey("payout")
			return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (bool, error) { return false, context.DeadlineExceeded }))
		}, idem.On(op), idem.WithScope(tenant))
	}

	for _, args := range [][]string{{"list", "--status", "unknown", "--json"}, {"show", "globex"}} {
		with := func(flags ...string) result {
			return command(t, slices.Concat(args, flags, []string{"--purpose", "payout", "--store", address})...)
		}
		if r := with(); r.status != exitFailed || r.stdout != "" || !strings.Contains(r.stderr, `"pay"`) {
			t.Errorf("%s: got %+v, want a refusal that names the step", args, r)
		}
		if r := with("--step=pay"); !strings.Contains(r.stdout, inside) || r.stderr != "" {
			t.Errorf("%s: got %+v, want only %s", args, r, inside)
		}
		if r := with("--step=Pay"); !strings.Contains(r.stderr, `"pay"`) {
			t.Errorf("%s: got %+v, want a warning that names the step", args, r)
		}
		if r := with("--outside-steps"); !strings.Contains(r.stdout, outside) {
			t.Errorf("%s: got %+v, want %s", args, r, outside)
		}
	}

	wantChange(t, address, exitDone, "Step recorded", "resolve", "globex", "--step", "pay", "--succeeded", "true", "--no-check")
	if r := command(t, "list", "--key", "globex", "--purpose", "payout", "--store", address); r.status != exitFailed {
		t.Errorf("got %+v, want a refusal after the step has finished too", r)
	}
}

func TestListFindsUnknownOutcomesAndDeadLettersBeyondItsScan(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	d := open(t, address)
	testenv.Must(t, testenv.ErrorOf(d.Claim(t.Context(), driver.ClaimParams{
		Key: driver.Key{Scope: "0", ID: "0"}, Token: driver.Token{1}, Format: 1,
		Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver, Lease: time.Hour, Retention: 24 * time.Hour,
	})))
	copyAsLapsed(t, address, admin.DefaultScan+1000)
	attempt(t, operation(t, d, "payments", idem.AtMostOnce), "lost-payment", context.DeadlineExceeded)
	events := operation(t, d, "events", idem.AtLeastOnce)
	publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return idem.Permanent(errors.New("line1\nline2"))
	})
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(publish(t.Context(), "lost-event"), events.Drain(t.Context())))

	for flag, want := range map[string]string{"--status=": "lost-payment", "--status=failed": "lost-event"} {
		if r := command(t, "list", flag, "--store", address); strings.Count(r.stdout, want) != 1 || !strings.Contains(r.stderr, "--dead-letters") {
			t.Errorf("%s: got %+v, want %s, and the flags that find everything", flag, r, want)
		}
	}
	wantChange(t, address, exitDone, "Jobs now due: 1",
		"retry", "--operation", "events", "--function", "publish", "--dead-letters", "--error", `line1\nline2`)
}

func TestKeyIsSuggestedFromItsPrintedFormOrANestedPart(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtMostOnce)
	keys := map[string]string{
		`nl\nx`:  "nl\nx",
		`a\tb`:   idem.JoinKey("t", "a\tb"),
		"deep-1": idem.JoinKey("t", idem.JoinKey("n", "deep-1")),
		"deep-2": idem.JoinKey("t", idem.JoinKey("deep-2", strings.Repeat("long", 100))),
	}
	for typed, key := range keys {
		attempt(t, op, key, context.DeadlineExceeded)
		want := shellQuote(admin.KeyOf(admin.Name{Operation: "payments", Key: key}).ID)
		if r := command(t, "show", typed, "--store", address); r.status != exitNotFound || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: got %+v, want a suggestion of %s", typed, r, want)
		}
	}
}

func TestBeganIsTheFirstRunOfACallThatIsUnknownAgain(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtMostOnce)
	attempt(t, op, "k", context.DeadlineExceeded)
	first := parse[recordJSON](t, command(t, "show", "k", "--json", "--store", address))
	wantChange(t, address, exitDone, "not run", "resolve", "k", "--not-run")
	attempt(t, op, "k", context.DeadlineExceeded)

	until := first.ClaimedAt.Add(time.Millisecond).Format(time.RFC3339Nano)
	again := parse[struct {
		Records []struct{ BeganAt, ClaimedAt time.Time }
	}](t, command(t, "list", "--status", "unknown", "--until", until, "--json", "--store", address)).Records
	if len(again) != 1 || again[0].BeganAt.After(first.ClaimedAt) || !again[0].ClaimedAt.After(first.ClaimedAt) {
		t.Errorf("got %+v, want a call that began at %v, and ran again later", again, first.ClaimedAt)
	}
}

func TestOverrideShowsTheMismatchThatItWaives(t *testing.T) {
	t.Parallel()
	address, _ := stoppedPayout(t)
	wantChange(t, address, exitFailed, "only the last command", "resolve", stoppedKey, "--succeeded", "5")
	wantChange(t, address, exitFailed, "unlike the recent ones", "resolve", stoppedKey, "--succeeded", "5", "--skip-steps")
	wantChange(t, address, exitDone, "unlike the recent ones", "resolve", stoppedKey, "--succeeded", "5", "--step", "pay", "--no-check")
	wantChange(t, address, exitDone, "unlike the recent ones", "resolve", stoppedKey, "--succeeded", "5", "--skip-steps", "--no-check")
}
