package testenv

import (
	"os"
	"os/exec"
	"testing"
)

// NeedProgram skips the test if the program is not in the PATH. If the variable CI is set, the test
// fails instead.
func NeedProgram(tb testing.TB, name string) {
	tb.Helper()
	if _, err := exec.LookPath(name); err == nil {
		return
	}
	end := tb.Skipf
	if os.Getenv("CI") != "" {
		end = tb.Fatalf
	}
	end("testenv: this test runs %s, which is not in the PATH: install it, or run scripts/install-programs", name)
}
