package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

const (
	settleGuide = "../../docs/how-to/settle-an-unknown-outcome.md"
	outageGuide = "../../docs/how-to/clear-an-outage.md"
	testGuide   = "../../docs/how-to/test-crashes.md"
)

// TestTranscriptsInTheGuidesAreTrue runs the commands that find a record, check a store and test an
// API.
func TestTranscriptsInTheGuidesAreTrue(t *testing.T) {
	t.Parallel()
	guide := section(t, settleGuide, "Find a record") + section(t, testGuide, "Test a running API")
	runTranscripts(t, guide, storeEnvVar+"="+guideStore(t), "URL="+guideAPI(t))
}

// TestOperatorResolvesAPaymentAfterTheGatewayWasKilled runs the commands of
// docs/how-to/settle-an-unknown-outcome.md. The gateway was killed while the service was working on
// the payment pay-42.
func TestOperatorResolvesAPaymentAfterTheGatewayWasKilled(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--guarantee", "at-most-once")
	gone := make(chan error, 1)
	go func() {
		_, err := p.try(t.Context(), "/slow", "pay-42", `{"amount":500}`)
		gone <- err
	}()
	awaitArrival(t, service, "/slow")
	p.kill()
	if err := <-gone; err == nil {
		t.Fatal("the gateway answers, although it was killed")
	}
	_, err := get(t, service+"/release")
	testenv.Must(t, err)
	p.endLeases()
	p.restart()
	if a := p.post("/slow", "pay-42", `{"amount":500}`); a.status != http.StatusConflict || !strings.Contains(a.body, "outcome_unknown") {
		t.Fatalf("the retry got %+v, want an unknown outcome", a)
	}
	guide := section(t, settleGuide, "Record the outcome with the command")
	runTranscripts(t, guide, storeEnvVar+"="+p.store(), "PAYMENTS="+p.url+"/slow")
	if n := arrived(t, service, "/slow"); n != "1" {
		t.Errorf("the service got the payment %s times, want once", n)
	}
}

// section returns the text of a guide between a heading and the next one of the second level.
func section(t *testing.T, path, heading string) string {
	t.Helper()
	guide, err := os.ReadFile(path)
	testenv.Must(t, err)
	_, text, found := strings.Cut(string(guide), "# "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", path, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// runTranscripts runs all commands for which a guide shows the output. It checks that the output
// contains the lines that the guide shows.
func runTranscripts(t *testing.T, guide string, environ ...string) {
	t.Helper()
	bin := t.TempDir()
	testenv.Must(t, os.Symlink(os.Args[0], filepath.Join(bin, "idem")))
	environ = append(append(commandEnviron(), "PATH="+bin+":"+os.Getenv("PATH")), environ...)
	ran := 0
	for block := range strings.SplitSeq(guide, "```console\n") {
		block, _, ok := strings.Cut(block, "```")
		if !ok || !strings.HasPrefix(block, "$ ") {
			continue
		}
		for transcript := range strings.SplitSeq(strings.TrimPrefix(block, "$ "), "\n$ ") {
			line, shown, _ := strings.Cut(transcript, "\n")
			cmd := exec.CommandContext(t.Context(), "bash", "-c", line)
			cmd.Env = environ
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("the command failed: %s\n\t%v\n%s", line, err, out)
			}
			printed := withoutChanges(string(out))
			for _, want := range withoutChanges(shown) {
				if !slices.Contains(printed, want) {
					t.Errorf("%s\n\tdoes not print %q, but\n%s", line, want, out)
				}
			}
			ran++
		}
	}
	if ran < 2 {
		t.Errorf("the guide has only %d transcripts", ran)
	}
}

// changing matches the parts of an output that differ from run to run: times, fences, processes and
// ports.
var changing = regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+Z)?|\b\d{16}\b|` +
	`\bnow\b|\b\d+ (second|minute)s? ago\b|process \d+ on \S+|127\.0\.0\.1:\d+`)

// withoutChanges returns the lines of a text without times, fences, process IDs and ports.
func withoutChanges(text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, changing.ReplaceAllString(strings.Join(strings.Fields(line), " "), "#"))
	}
	return lines
}

// guideStore returns a store in which a process has died during a payment, three hours ago.
func guideStore(t *testing.T) string {
	t.Helper()
	address := newFile(t)
	d := open(t, address)
	on := func(name idem.Alias, g idem.Guarantee) *idem.Operation {
		op, err := idem.New(name, d, g, idem.WithOwner(func(context.Context) string { return "api-7" }))
		testenv.Must(t, err)
		return op
	}
	payments := on("payments", idem.AtMostOnce)
	attempt(t, payments, "pay-41", nil)
	attempt(t, payments, "pay-42", context.DeadlineExceeded)
	attempt(t, on("refunds", idem.AtLeastOnce), "pay-17", errDeclined, idem.WithScope("tenant 7"))
	db, err := sqlx.Open("sqlite", strings.TrimPrefix(address, "sqlite:"))
	testenv.Must(t, err)
	_, err = db.ExecContext(t.Context(), "UPDATE idem_records SET claimed_at = claimed_at - ?1, ended_at = ended_at - ?1",
		(3 * time.Hour).Microseconds())
	testenv.Must(t, err)
	testenv.Must(t, db.Close())
	return address
}

// guideAPI returns the address of an API whose payments are safe to retry, and whose refunds are
// not.
func guideAPI(t *testing.T) string {
	t.Helper()
	protect, err := idemhttp.New(operation(t, open(t, newFile(t)), "api", idem.AtLeastOnce), idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	var id atomic.Int64
	run := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusCreated)
		_, _ = fmt.Fprintf(w, `{"id":%d}`, id.Add(1))
	})
	mux := http.NewServeMux()
	mux.Handle("POST /payments", protect(run))
	mux.Handle("POST /refunds", run)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}
