package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// TestMain runs the program itself if QUICKSTART_CHILD is set. So a test can start the program as a
// separate process, which may kill itself.
func TestMain(m *testing.M) {
	if os.Getenv("QUICKSTART_CHILD") != "" {
		main()
		return
	}
	testenv.UseMemory()
	m.Run()
}

func TestEachGuaranteeKeepsItsPromise(t *testing.T) {
	t.Parallel()
	const allOnce = "of 200 different orders: 199 charged once, 1 never, 0 more than once"
	for name, row := range map[string]struct{ first, second, afterCrash, charged string }{
		"at-least-once": {
			"199 ran, 32 replayed, 1 refused, 3 failed, 0 unknown", "0 ran, 231 replayed, 1 refused, 3 failed, 0 unknown",
			"100 ran, 131 replayed, 1 refused, 3 failed, 0 unknown", "198 charged once, 1 never, 1 more than once",
		},
		"at-most-once": {
			"199 ran, 32 replayed, 1 refused, 3 failed, 0 unknown", "0 ran, 231 replayed, 1 refused, 3 failed, 0 unknown",
			"99 ran, 131 replayed, 1 refused, 3 failed, 1 unknown", allOnce,
		},
		"exactly-once": {
			"199 ran, 32 replayed, 1 refused, 3 failed, 0 unknown", "0 ran, 231 replayed, 1 refused, 3 failed, 0 unknown",
			"100 ran, 131 replayed, 1 refused, 3 failed, 0 unknown", allOnce,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			says := func(want []string, args ...string) {
				t.Helper()
				out := quickstart(t, append(args, "-dir", dir, "-guarantee", name)...)
				for _, w := range want {
					if !strings.Contains(out, w) {
						t.Errorf("%q does not say %q:\n%s", args, w, out[max(0, len(out)-400):])
					}
				}
			}
			says([]string{row.first, allOnce})
			says([]string{row.second, allOnce})
			if out := quickstart(t, "-reset", "-crash-after", "100", "-dir", dir, "-guarantee", name); strings.Contains(out, "different orders") {
				t.Fatal("the program did not kill itself in the 100th charge")
			}
			says([]string{row.afterCrash, row.charged})
		})
	}
}

func TestOutputFitsOnOneScreenUnlessItIsVerbose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if out := quickstart(t, "-dir", dir); strings.Count(out, "\n") > 20 {
		t.Errorf("got\n%s\nwant at most 20 lines", out)
	}
	if got := strings.Count("\n"+quickstart(t, "-dir", dir, "-v"), "\norder-"); got != 235 {
		t.Errorf("-v prints %d orders, want 235", got)
	}
}

func TestOrdersAreReadAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "orders.jsonl")
	if err := os.WriteFile(file, []byte("\ufeff{\"id\":\"a 1 b\"}\r\n \r\n{\"id\":\"b\"}\n\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, want := quickstart(t, "-dir", t.TempDir(), "-orders", file), "2 charged once"; !strings.Contains(got, want) {
		t.Errorf("got %s, want %q", got, want)
	}
}

// quickstart runs the program and returns what it printed.
func quickstart(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), "QUICKSTART_CHILD=1", "GORACE=atexit_sleep_ms=10")
	out, _ := cmd.CombinedOutput() // the crash ends it with an error
	if strings.Contains(string(out), "WARN") {
		t.Errorf("%q has logged a warning:\n%s", args, out)
	}
	return string(out)
}
