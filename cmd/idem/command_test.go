package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/cmd/idem/internal/stores"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// result is the output of a command, and its exit status.
type result struct {
	stdout, stderr string
	status         int
}

// newCommand returns an unstarted process that runs the idem command with args.
func newCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = commandEnviron()
	return cmd
}

// command runs the command without a terminal.
func command(t *testing.T, args ...string) result {
	t.Helper()
	cmd := newCommand(t, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// parse parses the output of a command with --json.
func parse[T any](t *testing.T, r result) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.stdout), &v); err != nil || r.status != 0 {
		t.Fatalf("%v: got %+v, want no error and the status 0", err, r)
	}
	return v
}

// everyStore runs a test with each available store. Each test gets its own operation name.
func everyStore(t *testing.T, test func(t *testing.T, address string, operation idem.Alias)) {
	t.Helper()
	for name, own := range map[testenv.Name]func(t *testing.T, where string) string{
		testenv.SQLite:   func(_ *testing.T, path string) string { return "sqlite:" + path },
		testenv.Postgres: ownSchema, testenv.MySQL: ownDatabase, testenv.MariaDB: ownDatabase,
		testenv.Mongo: ownMongoDatabase, testenv.MongoReplicas: ownMongoDatabase, testenv.MongoSharded: ownMongoDatabase,
		testenv.Redis: func(_ *testing.T, where string) string { return where },
	} {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			test(t, own(t, testenv.Backend(t, name)), idem.Alias("payments-"+rand.Text()))
		})
	}
}

func newFile(t *testing.T) string {
	t.Helper()
	return "sqlite:" + filepath.Join(t.TempDir(), "idem.db")
}

// open opens a store, and creates its tables.
func open(t *testing.T, address string) driver.Driver {
	t.Helper()
	s, err := stores.Open(t.Context(), address, stores.Options{})
	testenv.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s.Driver
}

func operation(t *testing.T, d driver.Driver, name idem.Alias, g idem.Guarantee) *idem.Operation {
	t.Helper()
	op, err := idem.New(name, d, g)
	testenv.Must(t, err)
	return op
}

type receipt struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

// pay runs a payment that ends with err. It also returns how many times the function ran.
func pay(t *testing.T, op *idem.Operation, key string, err error, opts ...idem.ExecuteOption) (got receipt, runs int, failure error) {
	t.Helper()
	got, failure = idem.Execute(t.Context(), key, func(context.Context) (receipt, error) {
		runs++
		return receipt{ID: "ch_7", Cents: 500}, err
	}, append(opts, idem.On(op))...)
	return got, runs, failure
}

// attempt runs a payment, and ignores its result.
func attempt(t *testing.T, op *idem.Operation, key string, err error, opts ...idem.ExecuteOption) {
	t.Helper()
	_, _, _ = pay(t, op, key, err, opts...) //nolint:dogsled // only the record matters
}
