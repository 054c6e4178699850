package main

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var errDeclined = idem.Permanent(errors.New("card declined"))

type listed struct {
	Records []recordJSON
	Partial bool
	Next    string
}

func TestRecordsUnderAnotherTableOrPrefixAreFoundByItsName(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, name idem.Alias) {
		t.Helper()
		own := address + "#shop_calls"
		attempt(t, operation(t, open(t, own), name, idem.AtLeastOnce), "pay-1", nil)
		open(t, address)
		for at, want := range map[string]bool{own: true, address: false} {
			r := command(t, "list", "--scan", "0", "--store", at)
			if found := strings.Contains(r.stdout, string(name)); r.status != 0 || found != want {
				t.Errorf("list --store %s: found the record: %v, want %v: %+v", at, found, want, r)
			}
		}
	})
}

func TestOperatorFindsALostPaymentAndRecordsWhatHappened(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, name idem.Alias) {
		t.Helper()
		op := operation(t, open(t, address), name, idem.AtMostOnce)
		attempt(t, op, "paid", nil)
		attempt(t, op, "declined", errDeclined)
		attempt(t, op, "lost", context.DeadlineExceeded)
		on := func(args ...string) []string { return append(args, "--store", address, "--operation", string(name)) }

		all := parse[listed](t, command(t, on("list", "--json", "--scan", "0")...))
		if len(all.Records) != 3 || all.Records[0].Key != "lost" || all.Records[0].Status != "unknown" || all.Partial {
			t.Fatalf("got %+v, want three records, the unknown one first", all)
		}
		shown := parse[recordJSON](t, command(t, on("show", "paid", "--json")...))
		if got := strings.Join(strings.Fields(string(shown.Outcome.Result)), ""); got != `{"ID":"ch_7","Cents":500}` {
			t.Errorf("got %+v with the result %s", shown, got)
		}
		if got := command(t, on("show", "declined")...); got.status != 0 || !strings.Contains(got.stdout, "card declined") {
			t.Errorf("got %+v, want the status 0 and a text with \"card declined\"", got)
		}

		fence := strconv.FormatInt(all.Records[0].Fence, 10)
		got := command(t, on("resolve", "lost", "--succeeded", `{"id":"ch_8","cents":900}`, "--why", "the bank says so", "--yes", "--fence", fence)...)
		if got.status != 0 || !strings.Contains(got.stdout, "local cache") || !strings.Contains(got.stderr, `why="the bank says so"`) {
			t.Errorf("got %+v, want the status 0, a hint about local caches, and an entry in the audit log", got)
		}
		if r, runs, err := pay(t, op, "lost", nil); err != nil || runs != 0 || r != (receipt{"ch_8", 900}) {
			t.Errorf("got %+v, %v after %d runs, want the recorded receipt without a run", r, err, runs)
		}
		if got := command(t, on("forget", "lost", "--why", "a test", "--yes")...); got.status != 0 {
			t.Errorf("got %+v, want the status 0", got)
		}
		if _, runs, err := pay(t, op, "lost", nil); err != nil || runs != 1 {
			t.Errorf("got %d runs, %v, want no error and 1 run", runs, err)
		}
	})
}

func TestNothingIsChangedWithoutConfirmation(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtMostOnce)
	attempt(t, op, "pay-42", nil)
	forget := []string{"forget", "pay-42", "--why", "a test", "--store", address}
	if got := command(t, forget...); got.status != 4 || !strings.Contains(got.stderr, "add --yes") {
		t.Errorf("without a terminal: got %+v, want the status 4 and a hint about --yes", got)
	}
	if got := onTerminal(t, "\n", forget...); got.status != 4 || !strings.Contains(got.stderr, "[y/N]") || !strings.Contains(got.stdout, "ch_7") {
		t.Errorf("without an answer: got %+v, want the record, a question, and the status 4", got)
	}
	if _, runs, _ := pay(t, op, "pay-42", nil); runs != 0 {
		t.Error("the record was deleted without confirmation")
	}
	if got := onTerminal(t, "y\n", forget...); got.status != 0 {
		t.Errorf("after the answer yes: got %+v, want the status 0", got)
	}
	if _, runs, _ := pay(t, op, "pay-42", nil); runs != 1 {
		t.Error("the record was not deleted after the confirmation")
	}
}

// onTerminal runs the command on a terminal, and types the given text.
func onTerminal(t *testing.T, typed string, args ...string) result {
	t.Helper()
	keyboard, terminal, err := pty.Open()
	testenv.Must(t, err)
	defer func() { testenv.Must(t, errors.Join(keyboard.Close(), terminal.Close())) }()
	cmd := newCommand(t, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, &stdout, &stderr
	_, err = keyboard.WriteString(typed)
	testenv.Must(t, err)
	_ = cmd.Run()
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func TestExitStatusSaysWhyNothingWasChanged(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	refunds := operation(t, open(t, address), "refunds", idem.AtLeastOnce)
	attempt(t, op, "pay-42", nil)
	attempt(t, op, "twice", nil, idem.WithScope("tenant 7"))
	attempt(t, refunds, "twice", nil)
	for _, row := range []struct {
		status int
		says   string
		args   []string
	}{
		{0, "ch_7", []string{"show", "pay-42", "--store", address}},
		{0, "tenant 7", []string{"show", "twice", "--operation", "payments", "--store", address}},
		{1, "no store specified; set IDEM_STORE or --store", []string{"list"}},
		{1, `invalid --status "lost"; must be one of unknown, stuck`, []string{"list", "--status", "lost", "--store", address}},
		{1, `--operation "payments" --scope "tenant 7"`, []string{"show", "twice", "--store", address}},
		{1, "no such file", []string{"list", "--store", address + "x"}},
		{2, "unknown flag", []string{"list", "--stauts", "unknown"}},
		{3, "no record found", []string{"show", "pay-43", "--store", address}},
		{3, "no record found", []string{"show", "pay-42", "--operation", "refunds", "--store", address}},
		{4, "cannot resolve the record because its status is succeeded", []string{"resolve", "pay-42", "--not-run", "--why", "x", "--yes", "--store", address}},
		{4, "--fence is 1, but the record's fence is", []string{"forget", "pay-42", "--why", "x", "--yes", "--fence", "1", "--store", address}},
	} {
		if got := command(t, row.args...); got.status != row.status || !strings.Contains(got.stdout+got.stderr, row.says) {
			t.Errorf("%q: got %+v\n\twant the status %d and %q", row.args, got, row.status, row.says)
		}
	}
	if _, err := os.Stat(strings.TrimPrefix(address, "sqlite:") + "x"); err == nil {
		t.Error("the command has created a store at a misspelt path")
	}
}

func TestKeyOfAClientCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	const key = "\x1b[2J\u009b31m\nsucceeded"
	attempt(t, op, key, idem.Permanent(errors.New(key)))
	for _, args := range [][]string{{"list"}, {"show", key}} {
		got := command(t, append(args, "--store", address)...)
		if got.status != 0 || strings.ContainsAny(got.stdout, "\x1b\u009b") || !strings.Contains(got.stdout, `\x1b[2J\u009b31m\nsucceeded`) {
			t.Errorf("got %q, want control characters in a readable form", got.stdout+got.stderr)
		}
	}
}

func TestAuditLogIsAppendedToAFile(t *testing.T) {
	t.Parallel()
	address, log := newFile(t), filepath.Join(t.TempDir(), "audit.log")
	op := operation(t, open(t, address), "payments", idem.AtMostOnce)
	for _, key := range []string{"a", "b"} {
		attempt(t, op, key, context.DeadlineExceeded)
		got := command(t, "resolve", key, "--failed", "declined", "--who", "ann", "--why", "ticket 7", "--yes", "--audit-log", log, "--store", address)
		if got.status != 0 {
			t.Errorf("got %+v, want the status 0", got)
		}
		if _, runs, err := pay(t, op, key, nil); runs != 0 || !errors.As(err, new(*idem.ReplayedError)) {
			t.Errorf("got %v after %d runs, want the stored failure without a run", err, runs)
		}
	}
	text, err := os.ReadFile(log)
	testenv.Must(t, err)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) != 2 || !strings.Contains(lines[1], "who=ann") || !strings.Contains(lines[1], "key=b") {
		t.Errorf("the audit log is %q, want two entries, the second one of ann", text)
	}
}

func TestExamplesInTheHelpAreValid(t *testing.T) {
	t.Parallel()
	for _, cmd := range rootCommand().Commands() {
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			if !strings.HasPrefix(strings.TrimSpace(line), "idem "+cmd.Name()) {
				t.Errorf("idem %s --help has the invalid example %q", cmd.Name(), line)
			}
			for word := range strings.FieldsSeq(line) {
				if name, ok := strings.CutPrefix(word, "--"); ok && cmd.Flags().Lookup(name) == nil {
					t.Errorf("an example uses the flag %[2]s, which idem %[1]s does not have", cmd.Name(), word)
				}
			}
		}
	}
}

func TestShellCompletesCommandsAndStatuses(t *testing.T) {
	t.Parallel()
	for _, row := range [][]string{{"unknown", "list", "--status", ""}, {"resolve", "re"}, {"at-most-once", "doctor", "--guarantee", "at"}} {
		if got := command(t, append([]string{"__complete"}, row[1:]...)...); got.status != 0 || !strings.Contains(got.stdout, row[0]) {
			t.Errorf("%q is completed to %+v, want %q", row[1:], got, row[0])
		}
	}
	if got := command(t, "completion", "bash"); got.status != 0 || !strings.Contains(got.stdout, "idem") {
		t.Errorf("got %+v, want the status 0 and a text with \"idem\"", got)
	}
}

func TestGatewayReturnsTheResponseThatAnOperatorHasRecorded(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--guarantee", "at-most-once")
	if a := p.post("/die", "pay-42", "500"); a.status != http.StatusBadGateway {
		t.Fatalf("got %+v, want the status BadGateway", a)
	}
	const response = `{"Status":201,"Header":{"Location":["/payments/7"]},"Body":"eyJpZCI6N30="}`
	got := command(t, "resolve", "pay-42", "--succeeded", response, "--why", "the service has booked it", "--yes", "--store", p.args[6])
	if got.status != 0 {
		t.Fatalf("got %+v, want the status 0", got)
	}
	a := p.post("/die", "pay-42", "500")
	if a.status != http.StatusCreated || a.body != `{"id":7}` || a.header.Get("Location") != "/payments/7" || arrived(t, service, "/die") != "1" {
		t.Errorf("got %+v, want the recorded response without another request to the service", a)
	}
}
