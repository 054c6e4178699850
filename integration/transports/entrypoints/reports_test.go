package entrypoints_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
)

func TestWhatIdemReportsAgreesWithTheRecord(t *testing.T) {
	t.Parallel()
	eachCell(t, func(t *testing.T, endingName string, c cell) {
		t.Helper()
		seen := c.play(t)
		if !c.ending.answers && (seen.stored() || seen.unknown() != c.mode.holds) {
			t.Fatalf("the run has ended without an answer, and its record is %v", seen.record.State)
		}

		seen.checkLog(t)
		seen.checkMetrics(t, endingName)
		seen.checkList(t)
		seen.checkRetry(t)
		seen.checkFirstAnswer(t, c.ending)
	})
}

func (o *observation) unknown() bool { return o.record.State == driver.StateUncertain }
func (o *observation) stored() bool  { return o.record.State == driver.StateCompleted }

func (o *observation) checkLog(t *testing.T) {
	t.Helper()
	var unknowns []logLine
	for _, line := range o.log {
		if line.Key != key && (line.Key != "" || line.Level == "ERROR") {
			t.Errorf("a search for %s does not find the line %+v", key, line)
		}
		if line.Msg == "idem: outcome unknown" {
			unknowns = append(unknowns, line)
		}
	}

	switch {
	case !o.unknown() && len(unknowns) > 0:
		t.Errorf("the record is %v, and the log has %+v", o.record.State, unknowns)
	case !o.unknown():
	case len(unknowns) != 1 || unknowns[0].Operation != "orders" || unknowns[0].Fence != o.record.Fence || unknowns[0].Error == "":
		t.Errorf("got the log %+v, want one line about the unknown outcome, with the fence %d and the cause", o.log, o.record.Fence)
	}
}

func (o *observation) checkMetrics(t *testing.T, endingName string) {
	t.Helper()
	if o.notices["unclassified_error"] > 0 && endingName != undeclared {
		t.Errorf("the program has no undeclared error, and the log has %+v", o.log)
	}
	if n := o.notices["outcome_unknown"]; n > 1 || (n == 1) != o.unknown() {
		t.Errorf("the record is %v, and the metrics count %d unknown outcomes", o.record.State, n)
	}
	if !o.stored() && len(o.errorTypes) == 0 {
		t.Error("no outcome is stored, and the metrics count a success")
	}
	if slices.ContainsFunc(o.errorTypes, func(name string) bool { return strings.Contains(name, "handler.") }) {
		t.Errorf("error.type is %q, want the type of the cause", o.errorTypes)
	}
}

func (o *observation) checkList(t *testing.T) {
	t.Helper()
	if (o.listed == admin.Unknown) != o.unknown() || o.listed.Ended() != o.stored() {
		t.Errorf("the record is %v, and is listed as %q", o.record.State, o.listed)
	}
}

func (o *observation) checkRetry(t *testing.T) {
	t.Helper()
	free := !o.unknown() && !o.stored()
	if o.ranAgain != free || o.retry.unknown != o.unknown() || o.retry.replayed && !o.stored() {
		t.Errorf("the record is %v; the retry gets %+v, and has run the handler: %v", o.record.State, o.retry, o.ranAgain)
	}
	if o.listed == admin.Failed && !o.retry.replayed {
		t.Errorf("a failure is stored, and the retry gets %+v, without the mark of a replay", o.retry)
	}
}

// checkFirstAnswer checks the 500 of idemhttp, which must not let a client take an open payment for
// a declined one.
func (o *observation) checkFirstAnswer(t *testing.T, e ending) {
	t.Helper()
	if o.first.problem.Status != http.StatusInternalServerError {
		return
	}

	type told struct{ code, retryAfter, title string }
	want := told{"failed", "", "The request failed"}
	switch {
	case o.unknown():
		want = told{"outcome_unknown", "", "The request may have taken effect, but its outcome is unknown"}
	case o.ranAgain && !e.permanent:
		want = told{"failed", "1", "The request did not finish; retry with the same key"}
	}
	if got := (told{o.first.problem.Code, o.first.retryAfter, o.first.problem.Title}); got != want {
		t.Errorf("the record is %v, and the first answer is %+v, want %+v", o.record.State, got, want)
	}
}
