package main

// This test checks the example itself, so leave it out of your copy.

import (
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestGuideShowsThisCode(t *testing.T) {
	t.Parallel()
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	source, err := os.ReadFile("payouts.go")
	testenv.Must(t, err)
	guide, err := os.ReadFile("../../docs/how-to/send-payouts.md")
	testenv.Must(t, err)

	listings := strings.Split(string(guide), "```go\n")[1:]
	if len(listings) == 0 {
		t.Error("the guide has no listings")
	}
	for _, listing := range listings {
		if code, _, _ := strings.Cut(listing, "```"); !strings.Contains(words(string(source)), words(code)) {
			t.Errorf("the guide shows code that isn't in payouts.go:\n%s", code)
		}
	}
}
