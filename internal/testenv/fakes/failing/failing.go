// Package failing runs a test that's meant to fail in a child process, so that its parent can check
// what it printed.
package failing

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

const childVariable = "IDEM_TEST_FAILING"

// Run returns the output of test, and fails t unless test fails. If subtest isn't empty, it selects
// the only one of test's subtests that runs, as in "crash_after_claim".
//
// The child process runs t again from its beginning, so put any expensive setup inside test, and
// call Run only once in each test.
func Run(t *testing.T, subtest string, test func(*testing.T)) string {
	t.Helper()
	if os.Getenv(childVariable) == t.Name() {
		test(t)
		t.SkipNow() // the rest of t is for the parent
	}

	var patterns []string
	for name := range strings.FieldsFuncSeq(t.Name()+"/"+subtest, func(r rune) bool { return r == '/' }) {
		patterns = append(patterns, "^"+regexp.QuoteMeta(name)+"$")
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.timeout=10m", "-test.run="+strings.Join(patterns, "/"))
	child.Env = append(os.Environ(), childVariable+"="+t.Name())
	printed, err := child.CombinedOutput()

	switch output := string(printed); {
	case err == nil:
		t.Fatalf("the test passed, or has no subtest %q:\n%s", subtest, output)
	case !strings.Contains(output, "--- FAIL"), strings.Contains(output, "DATA RACE"), strings.Contains(output, "\npanic: "):
		t.Fatalf("the child process ended with %v:\n%s", err, output)
	}
	return string(printed)
}

// WantInOrder fails t unless output contains each of the texts, one after the other.
func WantInOrder(t *testing.T, output string, texts ...string) {
	t.Helper()
	rest := output
	for _, text := range texts {
		var found bool
		if _, rest, found = strings.Cut(rest, text); !found {
			t.Fatalf("got\n%s\nwant, in this order, %q", output, texts)
		}
	}
}
