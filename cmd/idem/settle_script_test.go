package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
)

const settleScript = "../../examples/settle/settle.py"

// gatewayIncident is a gateway whose service dropped its connections an hour ago, and an operator
// who follows the guide.
type gatewayIncident struct {
	gateway *process
	shell   operatorShell
	isDown  atomic.Bool

	export  string // the guide's example
	command string // the guide's, with a period that ends now
}

type tenantRequest struct{ path, tenant, key string }

func codeBlock(t *testing.T, text, language string) string {
	t.Helper()
	match := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("the guide has no %s block", language)
	}
	return match[1]
}

func newGatewayIncident(t *testing.T, principal string, requests ...tenantRequest) *gatewayIncident {
	t.Helper()
	testenv.NeedProgram(t, "python3")
	in := new(gatewayIncident)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if in.isDown.Load() {
			panic(http.ErrAbortHandler)
		}
		_, _ = fmt.Fprint(w, "ran")
	}))
	t.Cleanup(service.Close)
	in.gateway = start(t, "--upstream", service.URL, "--guarantee", "at-most-once", "--principal", principal)
	in.lose(t, requests...)

	in.letAnHourPass(t)

	guide := section(t, outageGuide, "Settle many keys behind the gateway")
	in.shell = newOperatorShell(t, in.gateway.store())
	script, err := os.ReadFile(settleScript)
	testenv.Must(t, err)
	in.shell.save(t, "settle.py", strings.Replace(string(script), "PAGE_SIZE = 10_000", "PAGE_SIZE = 1", 1))
	in.export = codeBlock(t, guide, "json")
	in.command = strings.NewReplacer("\n", "",
		"2026-12-17T00:00Z", time.Now().Add(-24*time.Hour).Format(time.RFC3339), "2026-12-18T09:00Z", time.Now().Format(time.RFC3339),
	).Replace(codeBlock(t, guide, "sh"))
	return in
}

func (in *gatewayIncident) letAnHourPass(t *testing.T) {
	t.Helper()
	db, err := sqlx.Open("sqlite", strings.TrimPrefix(in.gateway.store(), "sqlite:"))
	testenv.Must(t, err)
	_, err = db.ExecContext(t.Context(), "UPDATE idem_records SET claimed_at = claimed_at - ?1, ended_at = ended_at - ?1", time.Hour.Microseconds())
	testenv.Must(t, err)
	testenv.Must(t, db.Close())
}

func (in *gatewayIncident) send(t *testing.T, request tenantRequest) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, in.gateway.url+request.path, strings.NewReader("{}"))
	testenv.Must(t, err)
	r.Header = http.Header{"Idempotency-Key": {request.key}, "X-Tenant": {request.tenant}}
	a, err := do(r)
	testenv.Must(t, err)
	if a.status == http.StatusConflict {
		return "unknown"
	}
	return fmt.Sprint(a.status, " ", a.body)
}

func (in *gatewayIncident) lose(t *testing.T, requests ...tenantRequest) {
	t.Helper()
	in.isDown.Store(true)
	defer in.isDown.Store(false)
	for _, r := range requests {
		in.send(t, r)
	}
}

func (in *gatewayIncident) settle(t *testing.T, export, flags string, wantStatus int, says string) {
	t.Helper()
	in.shell.save(t, "export.jsonl", export)
	if r := in.shell.run(t, in.command+" "+flags); r.status != wantStatus || !strings.Contains(r.stdout+r.stderr, says) {
		t.Errorf("%s: got %+v, want the status %d and %q", flags, r, wantStatus, says)
	}
}

func (in *gatewayIncident) wantRetries(t *testing.T, want map[tenantRequest]string) {
	t.Helper()
	for request, response := range want {
		if got := in.send(t, request); got != response {
			t.Errorf("%v: the retry got %q, want %q", request, got, response)
		}
	}
}

var (
	acmePayout    = tenantRequest{"/payouts", "acme", "po-1"}
	globexPayout  = tenantRequest{"/payouts", "globex", "po-1"}
	missingPayout = tenantRequest{"/payouts", "acme", "po-2"}
)

func TestSettleScriptRecordsEachTenantsOwnResponse(t *testing.T) {
	t.Parallel()
	refund := tenantRequest{"/refunds", "acme", "po-1"}
	dashed := tenantRequest{"/payouts", "acme", "--help$(exit)"}
	twice := tenantRequest{"/payouts", "acme", "twice"}
	quoted := tenantRequest{"/payouts", "acme", `"quoted"`}
	stranger := tenantRequest{"/payouts", "initech", "po-1"}
	in := newGatewayIncident(t, "X-Tenant", acmePayout, globexPayout, missingPayout, refund, dashed, twice, quoted, stranger)
	export := "\ufeff" + in.export + "\r\n" + `{"tenant": "acme", "key": "--help$(exit)", "status": 204, "body": null}` + "\r\n" +
		`{"tenant": "acme", "key": "\"quoted\"", "status": 200, "body": "paid"}` + "\n" +
		strings.Repeat(`{"tenant": "acme", "key": "twice", "status": 201, "body": {}}`+"\n", 2)

	in.settle(t, export, "", 1, "dry run: not run")
	in.wantRetries(t, map[tenantRequest]string{acmePayout: "unknown", missingPayout: "unknown"})

	in.settle(t, export, "--apply", 1, "its tenant isn't in the export")
	in.wantRetries(t, map[tenantRequest]string{
		acmePayout: `201 {"payment": "py_1"}`, globexPayout: `402 {"error": "declined"}`, missingPayout: "200 ran", dashed: "204 ",
		quoted: "200 paid", refund: "unknown", twice: "unknown", stranger: "unknown",
	})
}

func TestSettleScriptLeavesWhatTheExportDoesNotCover(t *testing.T) {
	t.Parallel()
	in := newGatewayIncident(t, "X-Tenant", acmePayout, globexPayout, missingPayout)
	tenant := fmt.Sprintf("%x at %s", sha256.Sum256([]byte("acme")), strings.TrimPrefix(in.gateway.url, "http://"))
	wantChange(t, in.gateway.store(), exitDone, "Recorded as not run",
		"resolve", missingPayout.key, "--operation", "gateway", "--scope", "POST /payouts", "--scope", tenant, "--not-run")
	in.lose(t, missingPayout) // after the export was made

	in.settle(t, in.export, "--apply --since "+time.Now().Add(-time.Minute).Format(time.RFC3339), 1, "doesn't cover")
	in.wantRetries(t, map[tenantRequest]string{acmePayout: `201 {"payment": "py_1"}`, globexPayout: "unknown"})

	in.settle(t, in.export, "--apply", 1, "doesn't cover")
	in.wantRetries(t, map[tenantRequest]string{globexPayout: `402 {"error": "declined"}`, missingPayout: "unknown"})
}

func TestSettleScriptRecordsNothingAsNotRunWhileARowHasNoRecord(t *testing.T) {
	t.Parallel()
	in := newGatewayIncident(t, "X-Tenant", acmePayout, globexPayout, missingPayout)
	for _, row := range []string{`"tenant": "Acme", "key": "po-2"`, `"tenant": "acme", "key": "PO-2"`, `"tenant": "acme", "key": "po-2\r"`} {
		in.settle(t, in.export+"{"+row+`, "status": 201, "body": "paid"}`, "", 1, "rows that have no record")
	}
	in.settle(t, in.export+`{"tenant": "Acme", "key": "po-2", "status": 201, "body": "paid"}`, "--apply", 1, "'po-2' for the tenant 'Acme'")
	in.wantRetries(t, map[tenantRequest]string{acmePayout: `201 {"payment": "py_1"}`, missingPayout: "unknown"})
}

func TestSettleScriptLeavesAKeyThatTwoHostsShare(t *testing.T) {
	t.Parallel()
	in := newGatewayIncident(t, "X-Tenant", acmePayout, globexPayout)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, in.gateway.url+acmePayout.path, strings.NewReader("{}"))
	testenv.Must(t, err)
	r.Host, r.Header = "localhost", http.Header{"Idempotency-Key": {acmePayout.key}, "X-Tenant": {acmePayout.tenant}}
	_, err = do(r)
	testenv.Must(t, err)

	in.settle(t, in.export, "--apply", 1, "another host")
	in.wantRetries(t, map[tenantRequest]string{acmePayout: "unknown", globexPayout: `402 {"error": "declined"}`})
}

func TestSettleScriptRefusesAnExportThatMatchesNothing(t *testing.T) {
	t.Parallel()
	in := newGatewayIncident(t, "none", missingPayout)
	const other = `{"tenant": null, "key": "other", "status": 201, "body": "paid"}` + "\n"
	in.settle(t, other, "--apply", 1, "no key matches")
	in.settle(t, "", "--apply", 1, "no key matches")
	in.settle(t, other, "--apply --allow-no-match --until 2999-01-01T00:00Z", 1, "in the future")
	in.settle(t, other, "--apply --allow-no-match --until 2026-12-18T09:00", 2, "needs a time zone")
	in.settle(t, other+`{"tenant": null, "key": "po-`, "--apply --allow-no-match", 1, "line 2")
	in.settle(t, `{"tenant": null, "key": 7, "status": 201, "body": null}`, "--apply --allow-no-match", 1, "line 1")
	in.settle(t, `{"tenant": null, "key": "po-2", "status": 201, "body": 1234567890.123456789}`, "--apply", 1, "would be rounded")
	in.wantRetries(t, map[tenantRequest]string{missingPayout: "unknown"})

	in.settle(t, other, "--apply --allow-no-match", 0, "not run")
	in.wantRetries(t, map[tenantRequest]string{missingPayout: "200 ran"})
}

// paidRow returns the export's row for a request that was paid.
func paidRow(r tenantRequest) string {
	return fmt.Sprintf(`{"tenant": %q, "key": %q, "status": 201, "body": "paid"}`+"\n", r.tenant, r.key)
}

func TestSettleScriptChangesNothingIfTheExportLacksARequestThatSucceeded(t *testing.T) {
	t.Parallel()
	in := newGatewayIncident(t, "X-Tenant", acmePayout, missingPayout, globexPayout)

	// The script reads pages of 500 records here, so these requests span two.
	var succeeded []string
	for n := range 510 {
		request := tenantRequest{"/payouts", "acme", fmt.Sprintf("ok-%03d", n)}
		in.send(t, request)
		succeeded = append(succeeded, paidRow(request))
	}
	in.letAnHourPass(t)

	in.settle(t, in.export+strings.Join(succeeded[:509], ""), "--apply --allow-no-match", 1, "lacks 1 of the requests that succeeded")
	in.wantRetries(t, map[tenantRequest]string{acmePayout: "unknown", missingPayout: "unknown"})

	in.settle(t, in.export+strings.Join(succeeded, ""), "--apply", 0, "not run")
	in.wantRetries(t, map[tenantRequest]string{acmePayout: `201 {"payment": "py_1"}`, missingPayout: "200 ran"})
}

func TestSettleScriptLeavesRequestsBeyondEitherEndOfTheExport(t *testing.T) {
	t.Parallel()
	requests := []tenantRequest{{"/payouts", "acme", "first"}, {"/payouts", "acme", "second"}, {"/payouts", "acme", "third"}}
	in := newGatewayIncident(t, "X-Tenant", requests...)
	in.settle(t, paidRow(requests[1]), "--apply", 1, "may be cut off")
	in.wantRetries(t, map[tenantRequest]string{requests[0]: "unknown", requests[1]: "201 paid", requests[2]: "unknown"})
}

func TestSettleScriptMatchesARouteWithAnIDInItsPath(t *testing.T) {
	t.Parallel()
	paid := tenantRequest{"/accounts/1/payouts", "acme", "shared"}
	sameKey := tenantRequest{"/accounts/2/payouts", "acme", "shared"}
	deeper := tenantRequest{"/accounts/1/cards/3/payouts", "acme", "deeper"}
	last := tenantRequest{"/accounts/3/payouts", "acme", "last"}
	in := newGatewayIncident(t, "X-Tenant", paid, sameKey, deeper, last)
	in.settle(t, paidRow(last), "--apply", 1, "{id}")

	in.command = strings.Replace(in.command, "POST /payouts", "POST /accounts/{id}/payouts", 1)
	in.settle(t, paidRow(paid)+paidRow(last), "--apply", 1, `add "path"`)
	in.wantRetries(t, map[tenantRequest]string{paid: "unknown", sameKey: "unknown", last: "201 paid"})

	withPath := func(r tenantRequest) string { return fmt.Sprintf(`{"path": %q, `, r.path) + paidRow(r)[1:] }
	in.settle(t, withPath(paid)+paidRow(last), "--apply", 1, "line 2")
	in.settle(t, withPath(paid)+withPath(last), "--apply", 1, "on another route")
	in.wantRetries(t, map[tenantRequest]string{paid: "201 paid", sameKey: "200 ran", deeper: "unknown"})
}
