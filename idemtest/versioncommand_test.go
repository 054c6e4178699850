package idemtest

// These tests run Explore in a child process, to see what a user sees with go test's flags and the
// environment.

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/idem-go/idem/driver"
)

// opaqueStore hides a store's optional interfaces.
type opaqueStore struct{ driver.Driver }

// exploreAsChild is the user's test that runChild runs.
func exploreAsChild(t *testing.T, dir string) {
	t.Helper()

	build := running(inStep("a", charging))
	open := openMemory
	switch os.Getenv("IDEM_TEST_CHANGE") {
	case "renamed step":
		build = running(inStep("b", charging))
	case "added step":
		build = running(inStep("a", charging), inStep("b", shipping))
	case "mistake":
		build = mistakes["new key in each run"].as(true)
	case "own assertion":
		build = func(p *Process) Call {
			if p.world.restorableStore != nil {
				t.Error("the test's own assertion failed")
			}
			return shop{}.build(p)
		}
	case "opaque store":
		build = shop{}.build
		open = func(tb testing.TB) driver.Driver {
			tb.Helper()
			return opaqueStore{openMemory(tb).(memoryStore).Store}
		}
	}
	Explore(t, build, WithStore(open), WithEarlierVersions(dir))
}

const (
	wholeTest = "-test.run=^TestFailingTestSavesNothing$"
	withSave  = "IDEMTEST_SAVE=1"
)

// runChild returns the child's output if it fails, and "" if it passes.
func runChild(t *testing.T, dir, flag string, env ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], wholeTest, flag)
	defaults := []string{"CI=", "IDEMTEST_SAVE=", "GORACE=atexit_sleep_ms=0", "IDEM_TEST_VERSIONS=" + dir}
	cmd.Env = slices.Concat(os.Environ(), defaults, env)
	output, err := cmd.CombinedOutput()
	if err == nil {
		return ""
	}
	return string(output) + err.Error()
}

func TestVersionIsSavedOnlyOnRequestAndOutsideCI(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantReport(t, runChild(t, dir, wholeTest), "doesn't have this version yet", "step a", withSave)
	wantReport(t, runChild(t, dir, wholeTest, withSave, "CI=true"), "CI variable")
	wantFiles(t, dir, 0)

	wantReport(t, runChild(t, dir, wholeTest, withSave))
	wantReport(t, runChild(t, dir, wholeTest, withSave))
	wantReport(t, runChild(t, dir, wholeTest, "CI=true"))
	wantFiles(t, dir, 1)
}

func TestFailingTestSavesNothing(t *testing.T) {
	t.Parallel()
	// Every child process enters through this test.
	if dir := os.Getenv("IDEM_TEST_VERSIONS"); dir != "" {
		exploreAsChild(t, dir)
		return
	}

	dir := t.TempDir()
	wantReport(t, runChild(t, dir, wholeTest, withSave, "IDEM_TEST_CHANGE=mistake"), "charge happened 2 times")
	wantReport(t, runChild(t, dir, wholeTest, withSave, "IDEM_TEST_CHANGE=opaque store"), "Unwrap() driver.Driver")
	wantReport(t, runChild(t, dir, wholeTest, withSave, "IDEM_TEST_CHANGE=own assertion"), "nothing was saved")
	wantFiles(t, dir, 0)
}

func TestPartialRunSavesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantReport(t, runChild(t, dir, wholeTest, withSave))

	for flag, want := range map[string]string{
		wholeTest + "/earlier_versions":               "nothing was saved",
		"-test.skip=/crash_after_charge":              "nothing was saved",
		"-test.skip=/earlier_versions/^2":             "nothing was saved",
		"-test.skip=/earlier_versions//timeout":       "nothing was saved",
		"-test.skip=/earlier_versions/current/run#03": "one was skipped",
	} {
		wantReport(t, runChild(t, dir, flag, withSave, "IDEM_TEST_CHANGE=added step"), want)
		wantFiles(t, dir, 1)
	}
}

func TestOneStateCanBeRepeatedByItsName(t *testing.T) {
	t.Parallel()
	const renamed = "IDEM_TEST_CHANGE=renamed step"
	dir := t.TempDir()
	wantReport(t, runChild(t, dir, wholeTest, withSave))

	output := runChild(t, dir, wholeTest, renamed)
	name := regexp.MustCompile(`TestFailingTestSavesNothing/earlier_versions/\S+/crash_after_charge`).FindString(output)
	if name == "" {
		t.Fatalf("no subtest is named after the state:\n%s", output)
	}
	wantReport(t, runChild(t, dir, "-test.run="+name, renamed), "versioncommand_test.go", "charge happened 2 times")
	wantReport(t, runChild(t, dir, wholeTest+"/earlier//timeout_after_charge", renamed), `starting from "timeout after charge"`)
	wantReport(t, runChild(t, dir, wholeTest+"/earlier/^2/finished_call", renamed))
}
