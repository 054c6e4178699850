// Package recipes_test follows the advice that the manual gives in prose, and checks the result in
// a ledger. It covers the recipes that go around a record, by using a new key, forgetting a key, or
// supplying an outcome, and those that change a key, a scope, a fingerprint, or a stored type in a
// running service.
package recipes_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

const day = 24 * time.Hour

// commandDir holds the idem command, which is built when a test first needs it.
var commandDir string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "recipes")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	commandDir = dir
	m.Run()
}

var buildCommand = sync.OnceValues(func() (string, error) {
	path := filepath.Join(commandDir, "idem")
	if out, err := exec.Command("go", "build", "-o", path, "github.com/idem-go/idem/cmd/idem").CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return path, nil
})

// A shop is what outlives a process: a PostgreSQL schema with a ledger and a clock, a provider, and
// a log.
type shop struct {
	t    *testing.T
	dsn  string
	db   *sql.DB
	bank *provider
	log  testenv.Log
}

// The schema precedes pg_catalog in the search path, so its functions replace the server's clock
// for every client.
const shopSchema = `
CREATE TABLE ledger (n serial, entry text);
CREATE TABLE clock AS SELECT interval '0' AS ahead;
CREATE FUNCTION clock_timestamp() RETURNS timestamptz LANGUAGE sql
	AS 'SELECT pg_catalog.clock_timestamp() + (SELECT ahead FROM clock)';
CREATE FUNCTION statement_timestamp() RETURNS timestamptz STABLE LANGUAGE sql
	AS 'SELECT pg_catalog.statement_timestamp() + (SELECT ahead FROM clock)'`

func newShop(t *testing.T) *shop {
	t.Helper()
	schema := testenv.UniqueName()
	s := &shop{t: t, dsn: testenv.Backend(t, testenv.Postgres) + "&search_path=" + schema + ",pg_catalog", bank: new(provider)}
	db, err := sql.Open("postgres", s.dsn)
	testenv.Must(t, err)
	s.db = db
	t.Cleanup(func() {
		s.exec("DROP SCHEMA " + schema + " CASCADE")
		db.Close()
	})
	s.exec("CREATE SCHEMA " + schema + ";" + shopSchema)
	return s
}

func (s *shop) exec(statement string, args ...any) {
	s.t.Helper()
	testenv.Must(s.t, testenv.ErrorOf(s.db.Exec(statement, args...)))
}

// text returns the single value that a query selects.
func (s *shop) text(query string, args ...any) (text string) {
	s.t.Helper()
	testenv.Must(s.t, s.db.QueryRow(query, args...).Scan(&text))
	return text
}

// pass moves the store's clock forward.
func (s *shop) pass(d time.Duration) {
	s.t.Helper()
	s.exec("UPDATE clock SET ahead = ahead + $1 * interval '1 second'", d.Seconds())
}

// ledger returns the committed entries, separated by commas.
func (s *shop) ledger() string {
	s.t.Helper()
	return s.text("SELECT coalesce(string_agg(entry, ', ' ORDER BY n), '') FROM ledger")
}

// tryIdem runs the idem command on the shop's store, and returns what it printed.
func (s *shop) tryIdem(args ...string) (string, error) {
	s.t.Helper()
	path, err := buildCommand()
	testenv.Must(s.t, err)
	command := exec.Command(path, args...)
	command.Env = append(os.Environ(), "IDEM_STORE="+s.dsn)
	out, err := command.CombinedOutput()
	return string(out), err
}

// idem is like tryIdem, but ends the test if the command fails.
func (s *shop) idem(args ...string) string {
	s.t.Helper()
	out, err := s.tryIdem(args...)
	if err != nil {
		s.t.Fatalf("idem %q: %v\n%s", args, err, out)
	}
	return out
}

// listed returns the keys that idem list prints for a status.
func (s *shop) listed(status string) (keys []string) {
	s.t.Helper()
	var page struct {
		Records []struct {
			Key string `json:"key"`
		} `json:"records"`
	}
	testenv.Must(s.t, json.Unmarshal([]byte(s.idem("list", "--json", "--status", status)), &page))
	for _, record := range page.Records {
		keys = append(keys, record.Key)
	}
	return keys
}

// eachFault runs a subtest for each of the usual faults, in a shop whose provider has that fault
// next.
func eachFault(t *testing.T, test func(t *testing.T, s *shop, f fault)) {
	t.Helper()
	for _, f := range []fault{none, decline, lostReply, crash} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(f)
			test(t, s, f)
		})
	}
}

// expect compares two values as they're printed.
func expect(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %q, want %q", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// must is for setup that fails only if the test itself is wrong.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// payForTea pays the shop's provider with the run's StepKey.
func (s *shop) payForTea(ctx context.Context) (string, error) { return s.bank.pay(stepKey(ctx), "tea") }
