package compat_test

import (
	"path/filepath"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestProgramWhosePoolChoosesTheTenantKeepsWorking(t *testing.T) {
	t.Parallel()
	url := testenv.Backend(t, testenv.Postgres)
	program, err := filepath.Abs("testdata/tenants/main.go")
	testenv.Must(t, err)
	origin := baseline("e636b79")

	for name, v := range map[string]*version{origin.commit: origin, "checkout": checkout} {
		const want = "200 runs, 0 wrong answers\n"
		if got := run(t, v.source(t), "go", "run", "-buildvcs=false", program, url, testenv.UniqueName()); got != want {
			t.Errorf("built with %s, the program printed %q, want %q", name, got, want)
		}
	}
}
