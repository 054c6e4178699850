package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "idem.yaml")
	testenv.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestStrictIsRefusedWithAdviceToDeleteIt(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"--strict"}, {"--strict=false"}, {"--config", configFile(t, "strict: true")}, {"--config", configFile(t, "strict: false")},
	} {
		got := command(t, append([]string{"serve"}, args...)...)
		if got.status == exitDone || !strings.Contains(got.stderr, "no longer exists; delete it") {
			t.Errorf("%q: got %+v, want a refusal that says to delete the setting", args, got)
		}
	}
}
