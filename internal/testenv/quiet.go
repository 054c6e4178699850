package testenv

import (
	"io"
	"regexp"
	"testing"
)

// Quiet returns a writer for the log of a program. It copies the log to the output of the test, and
// fails the test if the program logs a warning.
func Quiet(tb testing.TB) io.Writer { return quiet{tb} }

// warning matches the level as a word, because random IDs can contain its letters.
var warning = regexp.MustCompile(`\bWARN(ING)?\b`)

type quiet struct{ tb testing.TB }

// Write implements [io.Writer].
func (q quiet) Write(text []byte) (int, error) {
	if warning.Match(text) {
		q.tb.Error("the program has logged a warning")
	}
	return q.tb.Output().Write(text)
}
