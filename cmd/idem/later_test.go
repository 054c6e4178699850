package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestListSumsUpTheCallsOfLaterThatWait(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "events", idem.AtLeastOnce)
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(_ context.Context, id string) error {
		if id == "sent" {
			return nil
		}
		return errors.New("the broker is down")
	})
	testenv.Must(t, err)
	before := time.Now().Truncate(time.Second)
	for _, id := range []string{"sent", "first", "second"} {
		testenv.Must(t, publish(t.Context(), id))
	}
	testenv.Must(t, op.Drain(t.Context()))

	type list struct {
		Records []struct{ Key string }
		Backlog struct {
			Calls int
			Since time.Time
		}
	}
	got := parse[list](t, command(t, "list", "--status", "waiting", "--json", "--store", address))
	if len(got.Records) != 2 || got.Backlog.Calls != 2 || got.Backlog.Since.Before(before) || got.Backlog.Since.After(time.Now()) {
		t.Errorf("got %+v, want two calls that were stored after %v", got, before)
	}
	if out := command(t, "list", "--store", address).stderr; !strings.Contains(out, "without an outcome: 2. The oldest was stored") {
		t.Errorf("list printed %q", out)
	}
}

func TestShowPrintsTheKeyThatAStepHasPassedOn(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	passedOn, err := idem.Execute(t.Context(), "k", func(ctx context.Context) (string, error) {
		return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			return attempt.StepKey("psp"), nil
		})
	}, idem.On(op))
	testenv.Must(t, err)

	if got := command(t, "show", "k", "--purpose", "psp", "--step", "charge", "--store", address); got.stdout != passedOn+"\n" {
		t.Errorf("got %+v, want %q", got, passedOn)
	}
}

// unsent returns a store with a waiting call and a dead letter, and a function that runs what is
// due and returns what it has sent.
func unsent(t *testing.T) (address string, resume func() []string) {
	t.Helper()
	address = newFile(t)
	op, err := operation(t, open(t, address), "events", idem.AtLeastOnce).With(idem.WithLeaseTTL(time.Hour))
	testenv.Must(t, err)

	type paid struct{ ID, Product string }
	var sent []string
	failure := errors.New("no topic \x1b[2J")
	publish, err := idem.Later(op, "publish", idem.KeyOf(func(p paid) string { return p.ID }), func(_ context.Context, p paid) error {
		if failure == nil {
			sent = append(sent, p.ID)
		}
		return failure
	}, idem.WithoutFingerprint())
	testenv.Must(t, errors.Join(err, publish(t.Context(), paid{"waiting", "blue kettle"}), op.Drain(t.Context())))
	failure = idem.Permanent(failure)
	testenv.Must(t, errors.Join(publish(t.Context(), paid{"dead", "blue kettle"}), op.Drain(t.Context())))

	failure = nil
	return address, func() []string {
		sent = nil
		<-time.After(2 * time.Millisecond) // the clock of SQLite has to tick
		testenv.Must(t, op.ResumeOnce(t.Context()))
		return sent
	}
}

func TestShowSaysWhatWaitsAndWhy(t *testing.T) {
	t.Parallel()
	address, _ := unsent(t)
	for key, texts := range map[string][]string{"waiting": {"last error", "next try", "from now"}, "dead": {"resend it with idem retry"}} {
		out := command(t, "show", key, "--operation", "events", "--scope", "publish", "--store", address).stdout
		for _, text := range append(texts, `no topic \x1b[2J`, "blue kettle") {
			if !strings.Contains(out, text) {
				t.Errorf("%q is missing in\n%s", text, out)
			}
		}
	}

	got := parse[recordJSON](t, command(t, "show", "waiting", "--json", "--store", address)).Call
	if got == nil || got.LastError.Failure != "no topic \x1b[2J" || !got.NextTry.After(time.Now()) || got.Input.Result == nil {
		t.Errorf("got %+v, want the error, the next try and the input", got)
	}
}

func TestRetryLetsResumeRunACallOrAFunction(t *testing.T) {
	t.Parallel()
	address, resume := unsent(t)
	for _, c := range []struct {
		args   []string
		status int
		sent   string
	}{
		{nil, exitUsage, ""},
		{[]string{"--function", "publish"}, exitUsage, ""},
		{[]string{"dead", "--operation", "events", "--function", "publish"}, exitUsage, ""},
		{[]string{"--operation", "events", "--function", "other"}, exitNotChanged, ""},
		{[]string{"missing"}, exitNotFound, ""},
		{[]string{"--operation", "events", "--function", "publish"}, exitDone, "waiting"},
		{[]string{"dead", "--operation", "events", "--scope", "publish"}, exitDone, "dead"},
		{[]string{"dead"}, exitNotChanged, ""},
	} {
		got := command(t, append([]string{"retry", "--why", "the topic exists", "--yes", "--store", address}, c.args...)...)
		if sent := strings.Join(resume(), " "); got.status != c.status || sent != c.sent {
			t.Errorf("%q: got %+v and the events %q, want the status %d and %q", c.args, got, sent, c.status, c.sent)
		}
		if c.status == exitDone && !strings.Contains(got.stderr, "the topic exists") {
			t.Errorf("%q: the audit log has %q, want the reason", c.args, got.stderr)
		}
	}
}

func TestRetryPassesOverTheRequestThatHasTheKeyOfItsEvent(t *testing.T) {
	t.Parallel()
	address, resume := unsent(t)
	attempt(t, operation(t, open(t, address), "orders", idem.AtLeastOnce), "dead", nil)

	if got := command(t, "forget", "dead", "--why", "test", "--yes", "--store", address); got.status != exitFailed {
		t.Errorf("forget: got %+v, want a refusal, because two records have the key", got)
	}
	got := command(t, "retry", "dead", "--why", "test", "--yes", "--store", address)
	if sent := strings.Join(resume(), " "); got.status != exitDone || sent != "dead" {
		t.Errorf("retry: got %+v and the events %q, want the dead letter", got, sent)
	}
}

func TestShowEndsNoLineWithSpaces(t *testing.T) {
	t.Parallel()
	address, _ := unsent(t)
	if out := command(t, "show", "waiting", "--store", address).stdout; out == "" || strings.Contains(out, " \n") {
		t.Errorf("got %q, want lines without padding", out)
	}
}

func TestForgetSaysThatItDeletesAnUnsentEvent(t *testing.T) {
	t.Parallel()
	address, _ := unsent(t)
	for _, key := range []string{"waiting", "dead"} {
		if got := command(t, "forget", key, "--why", "test", "--yes", "--store", address); got.status != exitDone || !strings.Contains(got.stdout, "never run") {
			t.Errorf("%s: got %+v, want to read that the call never runs", key, got)
		}
	}
}
