package testenv

import (
	"bytes"
	"io"
	"testing"
)

// Quiet returns a writer for the log of a program. It copies the log to the output of the test, and fails the test if
// the program logs a warning.
func Quiet(tb testing.TB) io.Writer { return quiet{tb} }

type quiet struct{ tb testing.TB }

// Write implements [io.Writer].
func (q quiet) Write(text []byte) (int, error) {
	if bytes.Contains(text, []byte("WARN")) {
		q.tb.Error("the program has logged a warning")
	}
	return q.tb.Output().Write(text)
}
