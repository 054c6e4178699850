package main

import (
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestReadmeWrapsTheFunctionThatIsTestedUnderFaults(t *testing.T) {
	t.Parallel()
	const tested = "../../idemtest/internal/storetests/readme_test.go"
	source, err := os.ReadFile(tested)
	testenv.Must(t, err)
	readme, err := os.ReadFile("../../README.md")
	testenv.Must(t, err)

	_, section, _ := strings.Cut(string(readme), "## Wrap a function")
	section, _, _ = strings.Cut(section, "\n## ")
	snippets := parse([]byte(section)).snippets
	if len(snippets) != 2 {
		t.Fatalf("got %d snippets, want the function and its wrapping", len(snippets))
	}
	for line := range strings.Lines(snippets[0].code + snippets[1].code) {
		// The test needs a closure and the simulation's store.
		line = strings.TrimPrefix(strings.TrimSpace(line), "func charge")
		if !strings.Contains(string(source), line) && !strings.Contains(line, "idemsql.Open") {
			t.Errorf("the README shows a line that isn't in %s: %s", tested, line)
		}
	}
}
