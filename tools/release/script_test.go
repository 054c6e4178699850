package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// fakeGo stands in for the go command, so that the script neither compiles nor releases anything.
// Like the real test, its check of the report can fail only if it's selected and enabled.
const fakeGo = `#!/bin/sh
case "$IDEM_TEST_REPORT $*" in
  "1 test "*TestOwnReportIsCurrent*./conformance) echo "test output" && [ "$REPORT" = current ] ;;
  *tools/release*) echo ran ;;
esac
`

func TestOnlyAReleaseNeedsACurrentReport(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	path := "PATH=" + bin + string(filepath.ListSeparator) + os.Getenv("PATH")

	// If this process wrote the file, another test's child could inherit it while it's open, and it
	// would be too busy to run.
	shell(t, bin, []string{"SCRIPT=" + fakeGo}, `printf %s "$SCRIPT" >go && chmod +x go`)

	// Run a copy, so that a mistake here can't tag the real repository.
	dir := t.TempDir()
	testenv.Must(t, os.CopyFS(filepath.Join(dir, "scripts"), os.DirFS("../../scripts")))

	for _, c := range []struct{ argument, report, want string }{
		{"v1.99.0", "current", "ran"},
		{"v1.99.0", "stale", "refused"},
		{"check", "stale", "ran"},
		{"pin", "stale", "ran"},
	} {
		env := []string{path, "IDEM_TEST_REPORT=", "REPORT=" + c.report}
		if got := shell(t, dir, env, "bash scripts/release "+c.argument+" || echo refused"); got != c.want {
			t.Errorf("%s with a %s report: got %q, want %q", c.argument, c.report, got, c.want)
		}
	}
}
