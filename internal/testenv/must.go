package testenv

import (
	"strings"
	"testing"
)

// Must ends the test with a failure if err is not nil.
func Must(tb testing.TB, err error) {
	tb.Helper()

	if err != nil {
		tb.Fatal(err)
	}
}

// ErrorOf returns the error of a call with two results.
func ErrorOf[T any](_ T, err error) error { return err }

// WantMessage fails the test unless err's message contains all the given texts.
func WantMessage(tb testing.TB, err error, texts ...string) {
	tb.Helper()

	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			tb.Errorf("got the error %v, want one that says %q", err, text)
		}
	}
}
