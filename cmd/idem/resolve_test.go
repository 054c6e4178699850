package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// wantChange runs a command that changes a record, and checks its exit status and what it says.
func wantChange(t *testing.T, address string, exit int, says string, args ...string) {
	t.Helper()
	r := command(t, append(args, "--store", address, "--why", "ticket 7", "--yes")...)
	if r.status != exit || !strings.Contains(r.stdout+r.stderr, says) {
		t.Errorf("%q: got %+v, want the status %d and %q", args, r, exit, says)
	}
}

func TestHTTPOutcomeIsCheckedAndCanBeReplaced(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "api", idem.AtMostOnce)
	retry := func() (idemhttp.Response, error) {
		return idem.Execute(t.Context(), "k", func(context.Context) (idemhttp.Response, error) {
			return idemhttp.Response{}, context.DeadlineExceeded
		}, idem.On(op), idem.WithScope("POST /payments"))
	}
	_, _ = retry()

	wantChange(t, address, exitFailed, "--http-status", "resolve", "k", "--succeeded", `{"id":"ch_7"}`)
	wantChange(t, address, exitDone, "Outcome recorded", "resolve", "k", "--http-status", "402")
	shown := parse[recordJSON](t, command(t, "show", "k", "--json", "--store", address))
	fence := strconv.FormatInt(shown.Fence, 10)

	file := filepath.Join(t.TempDir(), "body.json")
	testenv.Must(t, os.WriteFile(file, []byte("\ufeff{}"), 0o600))
	wantChange(t, address, exitNotChanged, "--replace --fence "+fence, "resolve", "k", "--http-status", "201")
	wantChange(t, address, exitFailed, "requires --fence", "resolve", "k", "--http-status", "201", "--replace")
	wantChange(t, address, exitDone, "correct to HTTP 201", "resolve", "k", "--http-status", "201", "--http-body-file", file, "--replace", "--fence", fence)
	wantChange(t, address, exitNotChanged, "the record changed", "resolve", "k", "--not-run", "--replace", "--fence", fence)

	if got, err := retry(); shown.Status != "failed" || got.Status != 201 || string(got.Body) != "{}" {
		t.Errorf("the 402 was shown as %s, and the retry got %+v, %v; want failed, and 201 with {}", shown.Status, got, err)
	}
}

func TestChangeLeavesARecordThatWasNotNamed(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	attempt(t, operation(t, open(t, address), "payments", idem.AtMostOnce), "k", nil, idem.WithScope("ann"))

	wantChange(t, address, exitNotFound, `--scope "ann"`, "forget", "k", "--operation", "payments")
	wantChange(t, address, exitFailed, "--operation must not be empty", "forget", "k", "--operation", "")
	wantChange(t, address, exitNotChanged, "--fence is 0, but the record's fence is", "forget", "k", "--fence", "0")
	wantChange(t, address, exitNotChanged, "--if-status is unknown, but the record's status is", "forget", "k", "--if-status", "unknown")
	wantChange(t, address, exitDone, "Record deleted", "forget", "k", "--operation", "payments", "--scope", "ann")
}

func TestUnfinishedCallShowsItsStepsAsTextAndCanBeEnded(t *testing.T) {
	t.Parallel()
	const name = "charge\x1b[2J\u009b\u202e"
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	payOnce, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
		_, err := idem.Step(ctx, name, func(context.Context) (int, error) { return 1, nil })
		return 0, errors.Join(err, context.DeadlineExceeded)
	}, idem.Resumable())
	testenv.Must(t, err)
	_, _ = payOnce(t.Context(), "k")

	for _, flag := range []string{"--json=false", "--json"} {
		if out := command(t, "show", "k", flag, "--store", address).stdout; !strings.Contains(out, "charge") || strings.ContainsAny(out, "\x1b\u009b\u202e") {
			t.Errorf("show %s printed %q, want the step without control characters", flag, out)
		}
	}

	wantChange(t, address, exitDone, "Outcome recorded", "resolve", "k", "--failed", "refunded")
	if _, err := payOnce(t.Context(), "k"); err == nil || err.Error() != "refunded" {
		t.Errorf("the retry got %v, want the recorded failure", err)
	}
}

func TestDoctorFailsForAGuaranteeThatTheStoreLacks(t *testing.T) {
	t.Parallel()
	r := command(t, "doctor", "--guarantee", "exactly-once", "--store", testenv.Backend(t, testenv.Redis))
	if r.status != exitFailed || !strings.Contains(r.stdout, "does not support exactly-once") {
		t.Errorf("got %+v, want the status 1 and the reason", r)
	}
}
