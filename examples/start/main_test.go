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
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestGuideShowsThisProgram(t *testing.T) {
	t.Parallel()
	program, err := os.ReadFile("main.go")
	testenv.Must(t, err)
	guide, err := os.ReadFile("../../docs/getting-started.md")
	testenv.Must(t, err)
	_, source, _ := strings.Cut(string(program), "\n") // the guide leaves out the first line, which is the package comment
	if !strings.Contains(string(guide), "```go\n"+source+"```\n") {
		t.Error("docs/getting-started.md shows another program than main.go")
	}
}

// TestPaymentIsBookedOnceThoughTheServiceIsKilled follows the steps of the guide.
func TestPaymentIsBookedOnceThoughTheServiceIsKilled(t *testing.T) {
	t.Parallel()
	url, db := database(t)
	address := testenv.Address(t)
	slow := build(t, address, "	w.WriteHeader(http.StatusCreated)\n", "	fmt.Println(\"booked\")\n	select {}\n")
	program := build(t, address, "", "")

	service, out := start(t, slow, url)
	booked := make(chan struct{})
	go func() { // this client gets no response
		for {
			_, _, _ = send(address, "order-8")
			select {
			case <-booked:
				return
			case <-time.After(10 * time.Millisecond): // the service may still be starting
			}
		}
	}()
	line, err := out.ReadString('\n')
	testenv.Must(t, err)
	if close(booked); line != "booked\n" {
		t.Fatalf("the service printed %q, want \"booked\"", line)
	}
	testenv.Must(t, service.Process.Kill())
	_ = service.Wait()

	start(t, program, url)
	var first string
	for began := time.Now(); first == ""; time.Sleep(50 * time.Millisecond) {
		body, _, err := send(address, "order-8")
		if err == nil && strings.HasPrefix(body, `{"payment":`) { // otherwise the service is starting, or the old transaction is still open
			first = body
		} else if time.Since(began) > time.Minute {
			t.Fatalf("no payment within a minute: the last response was %q, %v", body, err)
		}
	}
	again, replayed, err := send(address, "order-8")
	var rows int
	testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM payments").Scan(&rows))
	if err != nil || again != first || replayed != "true" || rows != 1 {
		t.Errorf("first %q, then %q (replayed: %q), %v; %d payments are booked", first, again, replayed, err, rows)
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

// build builds the program with another address. If old is not empty, its first occurrence in the
// source is replaced.
func build(t *testing.T, address, old, replacement string) (program string) {
	t.Helper()
	source, err := os.ReadFile("main.go")
	testenv.Must(t, err)
	text := strings.ReplaceAll(string(source), "localhost:8080", address)
	if old != "" {
		text = strings.Replace(text, old, replacement, 1)
	}
	dir := t.TempDir()
	changed := filepath.Join(dir, "main.go")
	testenv.Must(t, os.WriteFile(changed, []byte(text), 0o600))
	original, err := filepath.Abs("main.go")
	testenv.Must(t, err)
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	testenv.Must(t, err)
	testenv.Must(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	program = filepath.Join(dir, "shop")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", program, ".").CombinedOutput()
	if err != nil {
		t.Fatalf("the command failed: %v\n%s", err, out)
	}
	return program
}

func start(t *testing.T, program, url string) (*exec.Cmd, *bufio.Reader) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Env = append(os.Environ(), "DATABASE_URL="+url)
	cmd.Stderr = testenv.Quiet(t)
	out, err := cmd.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd, bufio.NewReader(out)
}

func send(address, key string) (body, replayed string, err error) {
	r, err := http.NewRequest(http.MethodPost, "http://"+address+"/payments", strings.NewReader(`{"cents":500}`))
	if err != nil {
		return "", "", err
	}
	r.Header.Set("Idempotency-Key", key)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", "", err
	}
	defer res.Body.Close()
	all, err := io.ReadAll(res.Body)
	return string(all), res.Header.Get("Idempotency-Replayed"), err
}
