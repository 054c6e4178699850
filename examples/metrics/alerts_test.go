package main

import (
	"context"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
)

// readAlerts parses the rules as Prometheus does.
func readAlerts(t *testing.T) []rulefmt.Rule {
	t.Helper()
	file, errs := rulefmt.ParseFile("alerts.yaml", false, model.UTF8Validation, parser.NewParser(parser.Options{}), slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatal("alerts.yaml is invalid:", errs)
	}
	return file.Groups[0].Rules
}

// situation describes a problem for which an alert must fire.
type situation struct {
	guarantee idem.Guarantee
	broken    string // the method of the store that fails
	fault     faults.CallFault
	opts      []idem.ExecuteOption
	earlier   func(context.Context, driver.Driver) error // what another process did in the store
	run       func(context.Context, idem.ExecuteOption)  // what the program does; default: one call
	notice    idem.NoticeKind                            // a notice that is reported; default: only those of the calls
	cause     error                                      // the error of that notice
	waiting   time.Duration                              // for how long a call of Later has waited; 0: there is none
	crowd     *crowd                                     // a surge on an operation with WithLoadShedding
	minutes   int                                        // how long the problem lasts before the alert fires; 0: once is enough
}

// situations maps each alert to a situation in which that alert, and no other, must fire.
var situations = map[string]situation{
	"": {}, // without a problem, no alert fires
	"IdemOutcomeUnknown": {guarantee: idem.AtMostOnce, run: func(ctx context.Context, op idem.ExecuteOption) {
		_ = idem.Do(ctx, "pay-1", func(context.Context) error { return context.Canceled }, op) // nobody retries
	}},
	"IdemRunsWithoutProtection": {broken: "Claim", fault: faults.CallFault{Before: true}, opts: []idem.ExecuteOption{idem.WithFailOpen()}},
	"IdemOutcomeNotRecorded":    {broken: "Complete", fault: faults.CallFault{Before: true}},
	"IdemOutcomeUnreadable": {run: func(ctx context.Context, op idem.ExecuteOption) {
		_, _ = idem.Execute(ctx, "pay-1", func(context.Context) (string, error) { return "a receipt", nil }, op)
		_, _ = idem.Execute(ctx, "pay-1", func(context.Context) (int, error) { return 1, nil }, op)
	}},
	"IdemResultOmitted": {earlier: payWithoutStoringTheResult, run: func(ctx context.Context, op idem.ExecuteOption) {
		_, _ = idem.Execute(ctx, "pay-1", issueReceipt, op)
	}},
	"IdemStoreFailing": {broken: "Claim", fault: faults.CallFault{Before: true}, minutes: 1},
	"IdemLeaseLost": {run: func(ctx context.Context, op idem.ExecuteOption) {
		_ = idem.Do(ctx, "pay-1", func(ctx context.Context) error { <-ctx.Done(); return nil },
			op, idem.WithLeaseTTL(time.Second), idem.WithMaxLease(time.Second))
	}},
	"IdemNotResumed": {notice: idem.NoticeNotResumed}, // only SQL stores report it, so the test reports it directly
	"IdemStoreSlow":  {broken: "Claim", fault: faults.CallFault{Delay: 2 * time.Second}, minutes: 1},

	"IdemTransactionMisused":         {notice: idem.NoticeTransaction},
	"IdemDeadLetter":                 {notice: idem.NoticeDeadLetter},
	"IdemUnknownOutcomeAcknowledged": {notice: idem.NoticeUnknownAcknowledged},
	"IdemHazard":                     {notice: idem.NoticeHazard},
	"IdemRepeatedFailures":           {notice: idem.NoticeRepeatedFailure, minutes: 1},
	"IdemCallsWaiting":               {waiting: 16 * time.Minute},

	"IdemStoreOverloaded": {crowd: &crowd{calls: 100}, minutes: 1},

	"IdemCallStuck": {notice: idem.NoticeRepeatedFailure, cause: api.ErrStuckCall},
	"IdemUpstreamUnreachable": {run: func(ctx context.Context, op idem.ExecuteOption) {
		_ = idem.Do(ctx, "pay-1", func(context.Context) error { return idem.Transient(unreachedError{}) }, op)
	}},
}

func issueReceipt(context.Context) (string, error) { return "a receipt", nil }

// payWithoutStoringTheResult completes a key without a result, as a crash after an enlisted commit
// does in a SQL store.
func payWithoutStoringTheResult(ctx context.Context, store driver.Driver) error {
	payments, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithMaxResultSize(1), idem.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	_, err = idem.Execute(ctx, "pay-1", issueReceipt, idem.On(payments))
	return err
}

// alertsOfCounts use the background count of unknown outcomes, which needs a running clock.
// unknown_test.go has their timelines.
var alertsOfCounts = []string{"IdemOutcomeUnsettled", "IdemUnknownCountStale"}

// withoutAlert says why a kind of notice has no rule.
var withoutAlert = map[idem.NoticeKind]string{
	idem.NoticeWaiting:      "duplicates are what idem is for",
	idem.NoticeTakeover:     "it follows every crash, and mends it",
	idem.NoticeResumed:      "it follows every crash, and mends it",
	idem.NoticeRetry:        "if the retries do not help, IdemStoreFailing fires",
	idem.NoticeUnclassified: "it's sent once, for an MCP tool's error result; the log line is for the tool's author",
	idem.NoticeIgnoredField: "a type with such a field sends it after each start; the log line is for the author of the program",
}

func TestEachKindOfNoticeHasAnAlertOrAReason(t *testing.T) {
	t.Parallel()
	alerts := readAlerts(t)
	for number := range math.MaxUint8 + 1 {
		kind := idem.NoticeKind(number)
		if kind.String() == idem.NoticeKind(0).String() { // there is no such kind
			continue
		}

		label := `idem_notice="` + strings.ReplaceAll(kind.String(), " ", "_") + `"`
		hasRule := slices.ContainsFunc(alerts, func(a rulefmt.Rule) bool { return strings.Contains(a.Expr, label) })
		if hasReason := withoutAlert[kind] != ""; hasRule == hasReason {
			t.Errorf("the notice %q has a rule: %t, and a reason in withoutAlert: %t; want one of them", kind, hasRule, hasReason)
		}
	}
}

func TestEachAlertFiresOnlyInItsSituation(t *testing.T) {
	t.Parallel()
	alerts := readAlerts(t)
	for _, a := range alerts {
		if _, ok := situations[a.Alert]; !ok && !slices.Contains(alertsOfCounts, a.Alert) {
			t.Errorf("the test has no situation for the alert %s", a.Alert)
		}
	}
	for name, s := range situations {
		t.Run("in the situation "+name, func(t *testing.T) {
			t.Parallel()
			p := newProgram(t)
			for range s.minutes + 1 {
				p.pass(t, s)
			}
			p.wantAlert(t, alerts, name)
			for range 15 {
				p.pass(t, situation{run: func(context.Context, idem.ExecuteOption) {}})
			}
			p.wantAlert(t, alerts, "")
			p.pass(t, s) // the second time, the time series already exist
			p.wantAlert(t, alerts, name)
		})
	}
}

// A process that has one event, restarts, and has another before its first scrape reports the same
// counter throughout.
func TestAlertForASingleEventFiresAgainRightAfterARestart(t *testing.T) {
	t.Parallel()
	alerts := readAlerts(t)
	for _, a := range alerts {
		s, ok := situations[a.Alert]
		if !ok || a.For > 0 { // a problem that has to last keeps raising its counter
			continue
		}
		t.Run(a.Alert, func(t *testing.T) {
			t.Parallel()
			p := newProgram(t)
			for range 2 {
				p.restart(t)
				p.pass(t, s)
				p.wantAlert(t, alerts, a.Alert)
				for range 15 {
					p.pass(t, situation{run: func(context.Context, idem.ExecuteOption) {}})
				}
				p.wantAlert(t, alerts, "")
			}
		})
	}
}

// wantAlert checks that the alert called name fires now, and no other one. If name is empty, no
// alert may fire.
func (p *program) wantAlert(t *testing.T, alerts []rulefmt.Rule, name string) {
	t.Helper()
	var fired []string
	for _, a := range alerts {
		if len(p.query(t, a.Expr)) > 0 {
			fired = append(fired, a.Alert)
		}
	}
	if strings.Join(fired, " ") != name {
		t.Errorf("in minute %d the alerts are %q, want %q", p.minutes, fired, name)
	}
}

// query evaluates an expression at the time of the last scrape.
func (p *program) query(t *testing.T, expr string) promql.Vector {
	t.Helper()
	engine := promqltest.NewTestEngine(t, false, 5*time.Minute, 100_000)
	query, err := engine.NewInstantQuery(t.Context(), p.scraped, nil, expr, p.now())
	if err != nil {
		t.Fatal(err)
	}
	defer query.Close()
	found, err := query.Exec(t.Context()).Vector()
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestEachAlertIsInTheGuide(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/reference/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string]string{} // by severity
	for section := range strings.SplitSeq(string(guide), "\n## ") {
		heading, text, _ := strings.Cut(section, "\n")
		sections[strings.ToLower(heading)] = text
	}
	for _, a := range readAlerts(t) {
		if !strings.Contains(sections[a.Labels["severity"]], "### "+a.Alert+"\n") {
			t.Errorf("docs/reference/alerts.md does not describe the alert %s with the severity %s", a.Alert, a.Labels["severity"])
		}
		if got, want := a.Annotations["runbook_url"], "/docs/reference/alerts.md#"+strings.ToLower(a.Alert); !strings.HasSuffix(got, want) {
			t.Errorf("%s links to %s, want its own heading, %s", a.Alert, got, want)
		}
	}
}
