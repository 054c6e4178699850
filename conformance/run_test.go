package conformance

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCaseNamesAreStable(t *testing.T) {
	t.Parallel()
	seen := make(map[string]bool)
	groups := []string{""}
	for _, c := range Cases() {
		group, rule, ok := strings.Cut(c.Name, "/")
		if !ok || rule == "" || strings.ToLower(c.Name) != c.Name || strings.ContainsAny(c.Name, " _") {
			t.Errorf("the name %q must have the form group/rule-in-words", c.Name)
		}
		if seen[c.Name] {
			t.Errorf("there are two cases with the name %q", c.Name)
		}
		seen[c.Name] = true
		if groups[len(groups)-1] != group {
			if slices.Contains(groups, group) {
				t.Errorf("the cases of the group %q must follow each other", group)
			}
			groups = append(groups, group)
		}
		if !strings.HasSuffix(c.Rule, ".") || strings.Count(c.Rule, ". ") > 0 {
			t.Errorf("%s: the rule is not one sentence: %s", c.Name, c.Rule)
		}
	}
}

func TestRecorderRecordsHowACaseEnds(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		run             func(r *recorder)
		failed, skipped bool
	}{
		"return": {run: func(*recorder) {}},
		"Errorf": {run: func(r *recorder) { r.Errorf("text") }, failed: true},
		"Fatal":  {run: func(r *recorder) { r.Fatal("text") }, failed: true},
		"panic":  {run: func(*recorder) { panic("text") }, failed: true},
		"Skip":   {run: func(r *recorder) { r.Skip("text") }, skipped: true},
		"Goexit": {run: func(*recorder) { runtime.Goexit() }, failed: true},
		"Fatal in a cleanup": {
			run:    func(r *recorder) { r.Cleanup(func() { r.Fatal("text") }) },
			failed: true,
		},
	} {
		cleaned := false
		r := runRecorded(t, func(r *recorder) {
			r.Cleanup(func() { cleaned = true })
			c.run(r)
		})
		if r.Failed() != c.failed || r.Skipped() != c.skipped || !cleaned {
			t.Errorf("%s: failed %v, skipped %v, cleaned up %v", what, r.Failed(), r.Skipped(), cleaned)
		}
	}
}

func TestHarnessIsChecked(t *testing.T) {
	t.Parallel()
	open := func(testing.TB) driver.Driver { return nil }
	known := Cases()[0].Name
	for what, h := range map[string]Harness{
		"Open":         {},
		"Effects":      {Open: open, Effect: (fault{}).harnessFor(true).Effect},
		"unknown case": {Open: open, KnownFailures: map[string]string{"x/y": "reason"}},
		"reason":       {Open: open, KnownFailures: map[string]string{known: ""}},
		"required":     {Peer: func(testing.TB, driver.Driver) driver.Driver { return nil }},
	} {
		if err := h.validate(); !strings.Contains(err, what) {
			t.Errorf("check returned %q, want a message with %q", err, what)
		}
	}
	if err := (Harness{Open: open, KnownFailures: map[string]string{known: "reason"}}).validate(); err != "" {
		t.Errorf("check returned %q for a valid harness", err)
	}
}

// verdict is a testing.TB that only records whether the test failed or was skipped, and why.
type verdict struct {
	testing.TB
	failed, skipped bool
	text            string
}

func (v *verdict) Helper() {}
func (v *verdict) Errorf(_ string, args ...any) {
	v.failed = true
	v.text = join(args)
}
func (v *verdict) Skipf(_ string, args ...any) {
	v.skipped = true
	v.text = join(args)
}

func join(args []any) string {
	var words []string
	for _, a := range args {
		if s, ok := a.(string); ok {
			words = append(words, s)
		}
	}
	return strings.Join(words, " ")
}

func TestLevelNamesWhatABasicDriverLacks(t *testing.T) {
	t.Parallel()
	testenv.WantMessage(t, errors.New(describeLevel(fault{}.open(t, true))), "tiny driver is complete")

	partial := fault{caps: func(c *driver.Capabilities) { c.Features &^= driver.FeatureCount | driver.FeatureDueAt }}
	testenv.WantMessage(t, errors.New(describeLevel(partial.open(t, true))), "tiny driver is basic", "driver.FeatureCount and driver.FeatureDueAt")
}

func TestDurableDriverFailsIfNothingChecksThatOutcomesLast(t *testing.T) {
	t.Parallel()
	onlyTransactions := func(c *driver.Capabilities) { c.Guarantees = driver.GuaranteeSet(driver.ExactlyOnce) }
	for what, e := range map[string]struct {
		caps   func(*driver.Capabilities)
		bubble bool
		want   []string
	}{
		"no clock":          {want: []string{"lasting/outcomes"}},
		"only transactions": {caps: onlyTransactions, want: []string{"lasting/committed-outcomes"}},
		"a bubble":          {bubble: true},
		"ephemeral":         {caps: func(c *driver.Capabilities) { c.Ephemeral = true }},
	} {
		h := fault{caps: e.caps}.harnessFor(e.bubble)
		var failed []string
		for _, c := range h.applicableCases(t, &runResults{cells: make(resultColumn)}) {
			if strings.HasPrefix(c.name, "lasting/") && c.execute(t, h).Failed() {
				failed = append(failed, c.name)
			}
		}
		if !slices.Equal(failed, e.want) {
			t.Errorf("%s: the cases %q failed, want %q", what, failed, e.want)
		}
	}
}

func TestDriverMayOmitStepKeys(t *testing.T) {
	t.Parallel()
	omitting := fault{listsSteps: func(steps []driver.Step) []driver.Step {
		for i := range steps {
			steps[i].Key = driver.Key{}
		}
		return steps
	}}
	if r := omitting.runCase(t, "steps/are-listed"); r.Failed() {
		t.Error(r.text())
	}
}

func TestKnownFailuresMustFail(t *testing.T) {
	t.Parallel()
	c := testCase{name: "group/case", rule: "The rule."}
	known := map[string]string{c.name: "the reason"}
	passes := runRecorded(t, func(*recorder) {})
	fails := runRecorded(t, func(r *recorder) { r.Error(errors.New("the cause")) })
	skips := runRecorded(t, func(r *recorder) { r.Skip("needs more") })
	for what, e := range map[string]struct {
		r               *recorder
		known           map[string]string
		failed, skipped bool
		text            string
	}{
		"pass":            {r: passes},
		"fail":            {r: fails, failed: true, text: "The rule."},
		"skip":            {r: skips, skipped: true, text: "needs more"},
		"known and pass":  {r: passes, known: known, failed: true, text: "the reason"},
		"known and fail":  {r: fails, known: known, skipped: true, text: "the cause"},
		"known and skips": {r: skips, known: known, failed: true, text: "the reason"},
	} {
		v := &verdict{TB: t}
		c.report(v, e.known, e.r)
		if v.failed != e.failed || v.skipped != e.skipped || !strings.Contains(v.text, e.text) {
			t.Errorf("%s: failed %v, skipped %v, %q", what, v.failed, v.skipped, v.text)
		}
	}
}
