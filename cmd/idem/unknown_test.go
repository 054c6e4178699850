package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

type listJSON struct {
	Records []recordJSON `json:"records"`
}

// claimAndCrash claims a key, and returns its stored form once the lease expired.
func claimAndCrash(t *testing.T, op *idem.Operation, key string) driver.Key {
	t.Helper()
	stored := driver.Key{Scope: string(op.Alias()), ID: key}
	testenv.Must(t, testenv.ErrorOf(op.Driver().Claim(t.Context(), driver.ClaimParams{
		Key: stored, Token: driver.Token{1}, Lease: time.Millisecond, OnLapse: driver.Uncertain,
		Guarantee: driver.AtMostOnce, Retention: driver.RetainForever, Format: engine.RecordFormat,
	})))
	for {
		record, _, err := op.Inspect(t.Context(), key)
		testenv.Must(t, err)
		if record.State == driver.StateUncertain {
			return stored
		}
		<-time.After(50 * time.Millisecond)
	}
}

// checkStepKeys checks that the command and Operation.Unknown both compute the keys that a function
// sent, and that the records can then be settled.
func checkStepKeys(t *testing.T, address string, name idem.Alias) {
	t.Helper()
	op := operation(t, open(t, address), name, idem.AtMostOnce)
	var sent []string
	for _, key := range []string{"k", "\xff\x00", strings.Repeat("long", 100)} {
		for _, tenant := range []string{"acme", strings.Repeat("globex", 50)} {
			_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
				run, _ := idem.FromContext(ctx)
				sent = append(sent, run.StepKey("payout", "outer", "inner"))
				return context.DeadlineExceeded
			}, idem.On(op), idem.WithScope(tenant))
		}
	}

	crashed := claimAndCrash(t, op, "crashed")
	sent = append(sent, identity.DownstreamKey(crashed, "payout", []string{"outer", "inner"}))

	list := []string{"list", "--store", address, "--operation", string(name), "--scan", "0", "--purpose", "payout", "--step", "outer", "--step", "inner"}
	var inJSON, inGo []string
	table := command(t, list...).stdout
	for _, r := range parse[listJSON](t, command(t, append(list, "--json")...)).Records {
		inJSON = append(inJSON, r.StepKey)
	}
	for u, err := range op.Unknown(t.Context()) {
		testenv.Must(t, err)
		inGo = append(inGo, u.StepKey("payout", "outer", "inner"))
		for _, want := range []bool{true, false} {
			if got, err := u.Resolve(t.Context(), idem.Succeeded(nil)); got != want || err != nil {
				t.Errorf("Resolve of %q returned %t, %v, want %t", u.Key, got, err, want)
			}
		}
	}

	for where, got := range map[string]string{"the table": table, "JSON": strings.Join(inJSON, " "), "Unknown": strings.Join(inGo, " ")} {
		for _, want := range sent {
			if strings.Count(got, want) != 1 {
				t.Errorf("%s: got %s, want %s once", where, got, want)
			}
		}
	}
}

func TestListShowsTheKeysThatWereSent(t *testing.T) {
	t.Parallel()
	everyStore(t, checkStepKeys)
}

//nolint:paralleltest // sets the environment
func TestListShowsTheKeysThatWereSentOnDynamoDB(t *testing.T) {
	checkStepKeys(t, "dynamodb://"+useDynamoDB(t).CreateTable(t), "payments")
}

func TestListShowsEveryUnknownOrStuckRecordUnlessItIsGivenALimit(t *testing.T) {
	t.Parallel()
	const records = admin.DefaultScan + 2500 // more than the page on which a default scan stops
	for status, lapse := range map[string]driver.OnLapse{"unknown": driver.Uncertain, "stuck": driver.TakeOver} {
		t.Run(status, func(t *testing.T) {
			t.Parallel()
			address := newFile(t)
			guarantee := map[driver.OnLapse]driver.Guarantee{driver.Uncertain: driver.AtMostOnce, driver.TakeOver: driver.AtLeastOnce}[lapse]
			_, err := open(t, address).Claim(t.Context(), driver.ClaimParams{
				Key: driver.Key{Scope: "payments", ID: "0"}, Token: driver.Token{1}, Format: 1,
				Guarantee: guarantee, OnLapse: lapse, Lease: time.Hour, Retention: 24 * time.Hour,
			})
			testenv.Must(t, err)
			copyAsLapsed(t, address, records)

			list := []string{"list", "--json", "--status", status, "--store", address}
			if r := command(t, list...); len(parse[listJSON](t, r).Records) != records || r.stderr != "" {
				t.Errorf("got %d records and the note %q, want %d and none", len(parse[listJSON](t, r).Records), r.stderr, records)
			}
			if r := command(t, append(list, "--limit", "3")...); len(parse[listJSON](t, r).Records) != 3 {
				t.Errorf("got %d records with --limit 3", len(parse[listJSON](t, r).Records))
			}
			if r := command(t, append(list, "--scan", "1")...); !strings.Contains(r.stderr, "Read only") {
				t.Errorf("got the note %q with --scan 1, want one about a partial scan", r.stderr)
			}
		})
	}
}

// copyAsLapsed adds n copies of a SQLite store's only claim, whose leases expired.
func copyAsLapsed(t *testing.T, address string, n int) {
	t.Helper()
	db, err := sql.Open("sqlite", strings.TrimPrefix(address, "sqlite:"))
	testenv.Must(t, err)
	defer db.Close()

	const columns = "scope, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over, claimed_at, retention, tombstone, purge_at"
	_, err = db.ExecContext(t.Context(), `WITH RECURSIVE numbers(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < ?)
		INSERT INTO idem_records (id, lease_end, `+columns+`) SELECT CAST(i AS BLOB), claimed_at, `+columns+` FROM idem_records, numbers`, n)
	testenv.Must(t, err)
}

func TestListSaysWhenJSONIsCutOff(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtMostOnce)
	for _, key := range []string{"a", "b", "c"} {
		attempt(t, op, key, context.DeadlineExceeded)
	}

	for limit, want := range map[string]string{"2": "Showing 2 of 3 records. Raise --limit to see more.\n", "3": ""} {
		r := command(t, "list", "--json", "--limit", limit, "--store", address)
		if records := parse[listJSON](t, r).Records; r.stderr != want || records[0].StepKey != "" {
			t.Errorf("--limit %s: got %+v, want %q on standard error, and no step key", limit, r, want)
		}
	}
	if r := command(t, "list", "--step", "pay", "--store", address); r.status == 0 || !strings.Contains(r.stderr, "requires --purpose") {
		t.Errorf("got %+v, want a request for --purpose", r)
	}
}

func TestFailureForAnHTTPRequestIsRecordedWithAWarning(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "api", idem.AtMostOnce)
	_, err := idem.Execute(t.Context(), "earlier", func(context.Context) (idemhttp.Response, error) {
		return idemhttp.Response{Status: http.StatusCreated}, nil
	}, idem.On(op), idem.WithScope("shared by routes"))
	testenv.Must(t, err)

	for scope, wantWarning := range map[string]bool{"POST /payments": true, "shared by routes": true, "a function": false} {
		attempt(t, op, "k", context.DeadlineExceeded, idem.WithScope(scope))
		r := command(t, "resolve", "k", "--operation", "api", "--scope", scope, "--failed", "declined", "--why", "test", "--yes", "--store", address)
		if r.status != 0 || strings.Contains(r.stderr, "--http-status") != wantWarning {
			t.Errorf("%s: got %+v, want the status 0, and a warning: %t", scope, r, wantWarning)
		}
	}
}

func TestOversizedFileIsRefused(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "large")
	testenv.Must(t, os.WriteFile(path, nil, 0o600))
	testenv.Must(t, os.Truncate(path, maxFileSize))
	if got, err := readLimitedFile(path); len(got) != maxFileSize || err != nil {
		t.Errorf("got %d bytes, %v, want %d", len(got), err, maxFileSize)
	}

	testenv.Must(t, os.Truncate(path, maxFileSize+1))
	address := newFile(t)
	open(t, address)
	for _, args := range [][]string{
		{"serve", "--config", path},
		{"resolve", "k", "--http-status", "201", "--http-body-file", path, "--why", "test", "--store", address},
	} {
		if r := command(t, args...); r.status != exitFailed || !strings.Contains(r.stderr, "larger than 32 MiB") {
			t.Errorf("%q: got %+v, want the status 1 and the limit", args, r)
		}
	}
}

// awaitMetric waits until the gateway's metrics contain the line.
func (p *process) awaitMetric(line string) {
	p.t.Helper()
	for {
		a, err := get(p.t, p.admin+"/metrics")
		testenv.Must(p.t, err)
		if strings.Contains(a.body, line+"\n") {
			return
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case err := <-p.over:
			p.t.Fatalf("the gateway ended before it reported %s: %v", line, err)
		}
	}
}

func TestGatewayCountsARequestThatCrashedAndWasNeverRetried(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--guarantee", "at-most-once")
	gone := make(chan error, 1)
	go func() { gone <- testenv.ErrorOf(p.try(t.Context(), "/slow", "pay-42", "500")) }()
	awaitArrival(t, service, "/slow")
	p.kill()
	if err := <-gone; err == nil {
		t.Fatal("got a response, although the gateway was killed")
	}
	p.endLeases()

	const gauge = `idem_unknown_outcomes{idem_operation="gateway"} %d`
	p.restart()
	p.awaitMetric(fmt.Sprintf(gauge, 1))
	p.kill()

	config := filepath.Join(t.TempDir(), "idem.yaml")
	testenv.Must(t, os.WriteFile(config, []byte("countUnknown: 1s\n"), 0o600))
	p.args = append(p.args, "--config", config)
	p.restart()
	p.awaitMetric(fmt.Sprintf(gauge, 1))
	wantChange(t, p.store(), exitDone, "Recorded as not run", "resolve", "pay-42", "--not-run")
	p.awaitMetric(fmt.Sprintf(gauge, 0))
}

func TestAtLeastOnceGatewayDoesNotScanItsStore(t *testing.T) {
	t.Parallel()
	p := start(t, "--upstream", "http://"+testenv.Nobody)
	if a, err := get(t, p.admin+"/metrics"); err != nil || strings.Contains(a.body, "idem_unknown") {
		t.Errorf("got %+v, %v, want no count by default", a, err)
	}
}

func TestGatewayRefusesToCountTooOften(t *testing.T) {
	t.Parallel()
	for _, interval := range []string{"10ms", "-5m"} {
		r := command(t, "serve", "--upstream", "http://"+testenv.Address(t), "--store", newFile(t), "--count-unknown="+interval)
		if r.status == 0 || !strings.Contains(r.stderr, interval) {
			t.Errorf("%s: got %+v, want a refusal that names the interval", interval, r)
		}
	}
}

func TestEmptyListSaysWhatMayBeWrong(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payouts", idem.AtMostOnce)
	wantNote := func(note string, flags ...string) {
		t.Helper()
		for _, format := range []string{"--json=false", "--json"} {
			r := command(t, append([]string{"list", "--store", address, format}, flags...)...)
			if r.status != exitDone || !strings.Contains(r.stderr, note) {
				t.Errorf("%s %q: got %+v, want success and %q", format, flags, r, note)
			}
		}
	}
	wantNote("no records at all")
	wantNote("no records at all", "--operation", "payouts", "--status", "unknown")

	attempt(t, op, "po-1", nil)
	wantNote("Check the spelling", "--operation", "payuots")
	if r := command(t, "list", "--store", address, "--status", "unknown"); r.stderr != "No matching records.\n" {
		t.Errorf("got %+v, want only that nothing matches", r)
	}
}

func TestResolveRequiresExactlyOneOutcome(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	wantChange(t, address, exitUsage, "no outcome specified", "resolve", "k")
	wantChange(t, address, exitUsage, "--failed and --not-run specify different outcomes", "resolve", "k", "--not-run", "--failed", "no")
	wantChange(t, address, exitUsage, "both specify the body", "resolve", "k", "--http-status", "200", "--http-body", "a", "--http-body-file", "b")
}
