package shop

import (
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestGuideShowsCodeThatRuns(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		text, err := os.ReadFile(path)
		testenv.Must(t, err)
		return string(text)
	}
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	source := read("../charge/charge_test.go") + read("../enlist/explore_test.go") + read("unit_test.go")
	blocks := strings.Split(read("../../docs/how-to/test-crashes.md"), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Error("docs/how-to/test-crashes.md has no Go code")
	}
	for _, block := range blocks {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(words(source), words(code)) {
			t.Errorf("docs/how-to/test-crashes.md shows code that no test runs:\n%s", code)
		}
	}
}
