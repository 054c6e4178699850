package main

import (
	"bufio"
	"context"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// startConsole starts idem console, and returns the address that it prints. At the end of the test,
// it stops the console and checks its exit status.
func startConsole(t *testing.T, args ...string) string {
	t.Helper()
	cmd := newCommand(t, append([]string{"console"}, args...)...)
	cmd.Stderr = t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // called at the end of the test
	out, err := cmd.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 0 {
			t.Error("idem console ended with the error", err)
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	testenv.Must(t, err)
	return regexp.MustCompile(`http://127\.0\.0\.1:\d+/\w+/`).FindString(line)
}

func TestConsoleCanChangeRecordsOnlyWithAFlag(t *testing.T) {
	t.Parallel()
	changeInConsole(t, newFile(t))
}

// changeInConsole tries to resolve a payment without --actions, and then with it.
func changeInConsole(t *testing.T, store string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "audit.log")
	op := operation(t, open(t, store), "payments", idem.AtMostOnce)
	if _, _, err := pay(t, op, "pay-42", context.DeadlineExceeded); err == nil {
		t.Fatal("the payment has succeeded, but the test needs an unknown outcome")
	}
	for _, flags := range [][]string{nil, {"--actions", "--who", "ann", "--audit-log", log}} {
		address := startConsole(t, append(flags, "--store", store)...)
		shown, err := get(t, address+"record?scope=payments&key=pay-42")
		testenv.Must(t, err)
		fence := regexp.MustCompile(`name="fence" value="(\d+)"`).FindStringSubmatch(shown.body)
		if shown.status != http.StatusOK || (fence != nil) != (flags != nil) {
			t.Fatalf("with the flags %q, the record is shown as %+v", flags, shown)
		}
		form := url.Values{"action": {"failed"}, "failure": {"declined"}, "why": {"ticket 7"}, "status": {"unknown"}, "confirmed": {"yes"}}
		if fence != nil {
			form.Set("fence", fence[1])
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address+"change?scope=payments&key=pay-42", strings.NewReader(form.Encode()))
		testenv.Must(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if a, err := do(r); err != nil || (a.status == http.StatusOK) != (flags != nil) {
			t.Errorf("with the flags %q, the change was answered with %+v, %v", flags, a, err)
		}
	}
	text, err := os.ReadFile(log)
	if err != nil || !strings.Contains(string(text), "who=ann") {
		t.Errorf("the audit log is %q, %v; want an entry of ann", text, err)
	}
}

func TestConsoleHasASecretAddress(t *testing.T) {
	t.Parallel()
	store := newFile(t)
	open(t, store)
	address := startConsole(t, "--store", store)
	if a, err := get(t, address); err != nil || a.status != http.StatusOK {
		t.Errorf("got %+v, %v, want no error and the status OK", a, err)
	}
	u, err := url.Parse(address)
	testenv.Must(t, err)
	for _, path := range []string{"/", "/records", "/x/records"} {
		if a, err := get(t, "http://"+u.Host+path); err != nil || a.status != http.StatusNotFound {
			t.Errorf("%s: got %+v, %v, want no error and the status NotFound", path, a, err)
		}
	}
}

func TestGatewayShowsTheConsoleOnlyWithAFlag(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	with, without := start(t, "--upstream", service, "--console"), start(t, "--upstream", service)
	with.post("/pay", "pay-42", "500")
	a, err := get(t, with.admin+"/console/records")
	if err != nil || a.status != http.StatusOK || !strings.Contains(a.body, "pay-42") {
		t.Errorf("got %+v, %v, want no error, the status OK and a text with \"pay-42\"", a, err)
	}
	if a, err := get(t, without.admin+"/console/"); err != nil || a.status != http.StatusNotFound {
		t.Errorf("got %+v, %v, want no error and the status NotFound", a, err)
	}
}
