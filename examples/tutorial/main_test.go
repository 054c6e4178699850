package main

import (
	"bufio"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestTutorialShowsThisProgram(t *testing.T) {
	t.Parallel()
	tutorial, err := os.ReadFile("../../docs/tutorial.md")
	testenv.Must(t, err)
	source, err := os.ReadFile("shop.go")
	testenv.Must(t, err)
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	blocks := strings.Split(string(tutorial), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Error("docs/tutorial.md has no Go code")
	}
	for _, block := range blocks {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(words(string(source)), words(code)) {
			t.Errorf("docs/tutorial.md shows code that isn't in shop.go:\n%s", code)
		}
	}
	for _, file := range []string{"shop.go", "main.go", "shop_test.go"} {
		if !strings.Contains(string(tutorial), "(../examples/tutorial/"+file+")") {
			t.Errorf("docs/tutorial.md doesn't link to %s", file)
		}
	}
}

func TestPaymentIsBookedOnceThoughTheServiceIsKilled(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it builds a program")
	url, db := database(t)
	address := testenv.Address(t)
	slow := build(t, address, "shop.go", "	w.WriteHeader(http.StatusCreated)\n", "	println(\"before the commit\")\n	select {}\n")
	program := build(t, address, "shop.go", "", "")

	first := start(t, slow, url, address)
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		_, _ = send(address, "ann", "order-8") // this client gets no response
	}()
	first.await(t, "before the commit")
	first.kill(t)
	<-gone

	start(t, program, url, address)
	booked := pay(t, address, "ann", "order-8")
	again := pay(t, address, "ann", "order-8")
	if again.body != booked.body || !again.replayed {
		t.Errorf("the duplicate got %+v, want a replay of %+v", again, booked)
	}
	wantPayments(t, db, 1)
}

func TestEventIsSentThoughTheServiceIsKilledAfterTheCommit(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it builds a program")
	url, db := database(t)
	address := testenv.Address(t)
	hanging := build(t, address, "main.go", "	log.Printf(\"event", "	println(\"after the commit\")\n	select {}\n	log.Printf(\"event")
	program := build(t, address, "main.go", "", "")

	first := start(t, hanging, url, address)
	booked := pay(t, address, "ann", "order-8")
	first.await(t, "after the commit")
	first.kill(t)

	var p payment
	testenv.Must(t, json.Unmarshal([]byte(booked.body), &p))
	start(t, program, url, address).await(t, "payment "+p.ID+" was recorded")
	wantPayments(t, db, 1)
}

func TestCustomersHaveTheirOwnKeysAndASignalLosesNoEvent(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it builds a program")
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no SIGTERM")
	}
	url, db := database(t)
	address := testenv.Address(t)
	running := start(t, build(t, address, "main.go", "", ""), url, address)

	stranger, err := send(address, "", "order-7")
	if err != nil || stranger.status != http.StatusForbidden {
		t.Errorf("a request without a customer got %+v, %v, want 403", stranger, err)
	}
	pay(t, address, "ann", "order-7")
	pay(t, address, "bob", "order-7")
	wantPayments(t, db, 2)

	testenv.Must(t, running.cmd.Process.Signal(syscall.SIGTERM))
	running.await(t, "was recorded")
	running.await(t, "was recorded")
	if err := running.wait(t); err != nil {
		t.Errorf("the service has ended with %v, want the status 0", err)
	}
}

// database creates a schema for this test in PostgreSQL, and drops it after the test.
func database(t *testing.T) (url string, db *sql.DB) {
	t.Helper()
	url = testenv.Backend(t, testenv.Postgres)
	schema := fmt.Sprintf("start_%d", time.Now().UnixNano())
	admin, err := sql.Open("pgx", url)
	testenv.Must(t, err)
	_, err = admin.ExecContext(t.Context(), "CREATE SCHEMA "+schema)
	testenv.Must(t, err)
	t.Cleanup(func() {
		_, err := admin.Exec("DROP SCHEMA " + schema + " CASCADE")
		testenv.Must(t, err)
		testenv.Must(t, admin.Close())
	})
	url += "&search_path=" + schema
	db, err = sql.Open("pgx", url)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return url, db
}

func wantPayments(t *testing.T, db *sql.DB, want int) {
	t.Helper()
	var got int
	testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM payments").Scan(&got))
	if got != want {
		t.Errorf("got %d payments, want %d", got, want)
	}
}

// build builds the program with another address, and with a short lease for events. If old is not
// empty, its first occurrence in the file is replaced.
func build(t *testing.T, address, file, old, replacement string) (program string) {
	t.Helper()
	dir := t.TempDir()
	always := strings.NewReplacer("localhost:8080", address, "idem.AtLeastOnce,", "idem.AtLeastOnce, idem.WithLeaseTTL(6*time.Second),")
	replaced := map[string]string{}
	for _, name := range []string{"main.go", "shop.go"} {
		source, err := os.ReadFile(name)
		testenv.Must(t, err)
		text := always.Replace(string(source))
		if name == file {
			if !strings.Contains(text, old) {
				t.Fatalf("%s does not contain %q", name, old)
			}
			text = strings.Replace(text, old, replacement, 1)
		}
		original, err := filepath.Abs(name)
		testenv.Must(t, err)
		replaced[original] = filepath.Join(dir, name)
		testenv.Must(t, os.WriteFile(replaced[original], []byte(text), 0o600))
	}

	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replaced})
	testenv.Must(t, err)
	testenv.Must(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	program = filepath.Join(dir, "shop")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", program, ".").CombinedOutput()
	if err != nil {
		t.Fatalf("the command failed: %v\n%s", err, out)
	}
	return program
}

// service is a running program. Its test fails if it logs a warning.
type service struct {
	cmd *exec.Cmd
	log *bufio.Scanner
}

// start returns when the program answers at the address.
func start(t *testing.T, program, url, address string) service {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Env = append(os.Environ(), "DATABASE_URL="+url)
	stderr, err := cmd.StderrPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	s := service{cmd: cmd, log: bufio.NewScanner(stderr)}
	t.Cleanup(func() { _ = s.wait(t) }) // the end of the test's context has killed it

	s.await(t, "listening on")
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		_, err := send(address, "ann", "") // without a key, nothing is booked
		if err == nil {
			return s
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("no response within a minute: %v", err)
		}
	}
}

// await reads the log up to the next line that contains the text.
func (s service) await(t *testing.T, text string) {
	t.Helper()
	for s.log.Scan() {
		fmt.Fprintln(testenv.Quiet(t), s.log.Text())
		if strings.Contains(s.log.Text(), text) {
			return
		}
	}
	t.Fatalf("the service has ended without logging %q", text)
}

func (s service) kill(t *testing.T) {
	t.Helper()
	testenv.Must(t, s.cmd.Process.Kill())
	_ = s.wait(t)
}

// wait reads the rest of the log, and returns how the program has ended.
func (s service) wait(t *testing.T) error {
	t.Helper()
	for s.log.Scan() {
		fmt.Fprintln(testenv.Quiet(t), s.log.Text())
	}
	return s.cmd.Wait()
}

type response struct {
	status   int
	body     string
	replayed bool
}

// pay repeats a request until it has succeeded. The transaction of a killed service may still be
// open at first.
func pay(t *testing.T, address, customer, key string) response {
	t.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		res, err := send(address, customer, key)
		if err == nil && res.status == http.StatusCreated {
			return res
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("no payment within a minute: the last response was %+v, %v", res, err)
		}
	}
}

func send(address, customer, key string) (response, error) {
	r, err := http.NewRequest(http.MethodPost, "http://"+address+"/payments", strings.NewReader(`{"cents":500}`))
	if err != nil {
		return response{}, err
	}
	r.Header.Set("X-Customer", customer)
	r.Header.Set("Idempotency-Key", key)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return response{}, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return response{status: res.StatusCode, body: string(body), replayed: res.Header.Get("Idempotency-Replayed") == "true"}, err
}
