package recipes_test

// This file follows restore-a-lost-response.md.

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// An enlistingServer is a process with the guide's endpoint, whose handler writes the customer's
// name to the ledger.
type enlistingServer struct {
	*process
	handler http.Handler

	beforeCommit, afterCommit func() error
}

func (s *shop) startEnlistingServer(opts ...idem.OperationOption) *enlistingServer {
	succeed := func() error { return nil }
	e := &enlistingServer{process: s.start(), beforeCommit: succeed, afterCommit: succeed}
	payments := e.op("payments", idem.AtLeastOnce, append(opts, idem.WithOwnTransaction())...)
	customerOf := func(r *http.Request) (string, error) { return r.Header.Get("X-Customer"), nil }
	protect := must(idemhttp.New(payments, idemhttp.WithPrincipal(customerOf)))
	e.handler = protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := e.pay(r.Context(), r.Header.Get("X-Customer")); err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusCreated)
	}))
	return e
}

func (e *enlistingServer) pay(ctx context.Context, customer string) error {
	tx, err := e.pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it does nothing after a commit
	if ctx, err = e.store.Enlist(ctx, tx); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO ledger (entry) VALUES ($1)", customer); err != nil {
		return err
	}
	if err := e.beforeCommit(); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	return e.afterCommit()
}

// request sends a customer's payment with the key pay-42, and returns the status and body, or ""
// after a crash.
func (e *enlistingServer) request(customer string) string {
	r, w := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody), httptest.NewRecorder()
	r.Header.Set("Idempotency-Key", "pay-42")
	r.Header.Set("X-Customer", customer)
	if e.untilCrash(func() error { e.handler.ServeHTTP(w, r); return e.ctx.Err() }) != nil {
		return ""
	}
	return strings.TrimSpace(fmt.Sprint(w.Code, " ", w.Body))
}

func (e *enlistingServer) crashNow() error {
	e.crash()
	return errCrashed
}

func timeOut() error { return errTimeout }

// lostResponseCommands returns the guide's commands that find the committed keys and record a
// response.
func lostResponseCommands(t *testing.T) (find, record string) {
	t.Helper()
	guide, err := os.ReadFile("../../../docs/how-to/restore-a-lost-response.md")
	testenv.Must(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(guide), -1)
	if len(blocks) != 2 {
		t.Fatalf("the guide has %d blocks of shell commands, want 2", len(blocks))
	}
	return blocks[0][1], blocks[1][1]
}

// runScript runs shell commands on the shop's store, and returns their standard output.
func (s *shop) runScript(script string) string {
	s.t.Helper()
	testenv.NeedProgram(s.t, "jq")
	command := exec.CommandContext(s.t.Context(), "bash", "-o", "pipefail", "-c", script)
	command.Env = append(os.Environ(), "IDEM_STORE="+s.dsn, "PATH="+filepath.Dir(must(buildCommand()))+":"+os.Getenv("PATH"))
	var stderr strings.Builder
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, &stderr)
	}
	return string(out)
}

func TestStepsForALostResponseReachEveryCommittedKeyAndNoOther(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	e := s.startEnlistingServer()
	e.request("served")
	e.afterCommit = timeOut
	e.request("retried")
	e.request("failed")
	e.afterCommit = e.crashNow
	e.request("crashed")

	e = s.startEnlistingServer()
	e.beforeCommit = timeOut
	e.request("failed-early")
	e.beforeCommit = e.crashNow
	e.request("crashed-early")

	s.pass(31 * time.Second)
	e = s.startEnlistingServer()
	expect(t, "a retry is told that its response is lost", strings.Contains(e.request("retried"), "response_omitted"), true)

	find, record := lostResponseCommands(t)
	for line := range strings.Lines(s.runScript(find)) {
		var found struct {
			Scopes []string `json:"scopes"`
			Fence  int64    `json:"fence"`
		}
		testenv.Must(t, json.Unmarshal([]byte(line), &found))
		s.runScript(strings.NewReplacer("--scope ann", "--scope "+found.Scopes[1], "FENCE", strconv.FormatInt(found.Fence, 10)).Replace(record))
	}

	for _, customer := range []string{"retried", "failed", "crashed"} {
		expect(t, customer, e.request(customer), `201 {"id":7,"amount":500}`)
	}
	for _, customer := range []string{"served", "failed-early", "crashed-early"} {
		expect(t, customer, e.request(customer), "201")
	}
	expect(t, "ledger", s.ledger(), "served, retried, failed, crashed, failed-early, crashed-early")
}

func TestStalledKeyThatShowsNoCommitPaysOnceIfNoOutcomeIsRecorded(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	stalled, thaw := make(chan struct{}), make(chan struct{})
	first := s.startEnlistingServer()
	first.beforeCommit = func() error {
		close(stalled)
		<-thaw
		return nil
	}
	first.afterCommit = first.crashNow
	go first.request("ann")
	<-stalled
	s.pass(31 * time.Second)

	find, _ := lostResponseCommands(t)
	found := s.runScript(find)
	close(thaw)
	<-first.ctx.Done()
	expect(t, "committed keys during the stall", found, "")

	s.pass(31 * time.Second)
	expect(t, "the retry is told that it paid", strings.Contains(s.startEnlistingServer().request("ann"), "response_omitted"), true)
	expect(t, "ledger", s.ledger(), "ann")
}

func TestOnlyForgettingACommittedKeyRepeatsItsWrites(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	e := s.startEnlistingServer()
	e.afterCommit = timeOut
	e.request("ann")

	e = s.startEnlistingServer()
	out, err := s.tryIdem("resolve", "pay-42", "--not-run", "--yes", "--why", "a mistake")
	expect(t, "the command refuses", err != nil && strings.Contains(out, "transaction committed"), true)
	e.request("ann")
	expect(t, "ledger after the refusal", s.ledger(), "ann")

	s.idem("forget", "pay-42", "--yes", "--why", "it must run again")
	expect(t, "the next request", e.request("ann"), "201")
	expect(t, "ledger after forgetting", s.ledger(), "ann, ann")
}

func TestResponseLostWithoutEnlistIsFoundAndMustBeCorrectedBeforeItExpires(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.startEnlistingServer().request("served")
	e := &enlistingServer{process: s.start()}
	customerOf := func(r *http.Request) (string, error) { return r.Header.Get("X-Customer"), nil }
	protect := must(idemhttp.New(e.op("payments", idem.AtLeastOnce, idem.WithOwnTransaction()), idemhttp.WithPrincipal(customerOf)))
	e.handler = protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.exec("INSERT INTO ledger (entry) VALUES ($1)", r.Header.Get("X-Customer"))
		w.WriteHeader(http.StatusSwitchingProtocols) // idem sees nothing after this
	}))
	e.request("ann")
	expect(t, "a retry is told that its outcome is unknown", strings.Contains(e.request("ann"), "outcome_unknown"), true)

	find, record := lostResponseCommands(t)
	find = strings.Replace(find, ".committed", ".outcome.result.Status == 100", 1)
	fence := strings.TrimSpace(s.runScript(strings.TrimSpace(find) + " | jq .fence"))
	s.runScript(strings.Replace(record, "FENCE", fence, 1))
	e.request("uncorrected")

	s.passAndPurge(3 * day)
	expect(t, "the corrected key", e.request("ann"), `201 {"id":7,"amount":500}`)
	e.request("uncorrected")
	expect(t, "ledger", s.ledger(), "served, ann, uncorrected, uncorrected")
}
