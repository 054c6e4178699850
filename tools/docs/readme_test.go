package main

import (
	"os"
	"strings"
	"testing"
)

// The output of that example shows that a first call and its duplicate get the same error.
func TestReadmeHasTheOptionsOfTheExampleOfFailures(t *testing.T) {
	t.Parallel()
	options := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(text), "idem.Replayable[")
		code, _, _ := strings.Cut(rest, "\tidem.WithFailurePolicy(idem.PolicyCache))")
		return strings.Join(strings.Fields(code), " ")
	}
	if got, want := options("../../README.md"), options("../../example_policy_test.go"); got != want || got == "" {
		t.Errorf("the README has the options\n%s\nwant those of example_policy_test.go:\n%s", got, want)
	}
}
