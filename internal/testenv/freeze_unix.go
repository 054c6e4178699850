//go:build unix

package testenv

import (
	"os"
	"syscall"
	"testing"
)

// Freeze suspends a process until thaw is called, which does nothing if the process has ended by
// then.
func Freeze(tb testing.TB, process *os.Process) (thaw func()) {
	tb.Helper()
	Must(tb, process.Signal(syscall.SIGSTOP))
	return func() { _ = process.Signal(syscall.SIGCONT) }
}
