//go:build !unix

package testenv

import (
	"os"
	"testing"
)

// Freeze skips the test, because only Unix has a signal that suspends a process.
func Freeze(tb testing.TB, _ *os.Process) (thaw func()) {
	tb.Helper()
	tb.Skip("testenv: this test suspends a process, which needs Unix")
	return nil
}
