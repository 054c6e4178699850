package compat_test

import (
	"regexp"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestProgramWhosePoolChoosesTheTenantKeepsWorking(t *testing.T) {
	t.Parallel()
	printsTheSame(t, "testdata/tenants/main.go", baseline("e636b79"), "200 runs, 0 wrong answers\n")
}

func TestEventsOfAProgramWhosePoolChoosesTheTenantAreSent(t *testing.T) {
	t.Parallel()
	printsTheSame(t, "testdata/tenantevents/main.go", baseline("5e5d2ed"), "40 events, 0 of another tenant\n")
}

// endOfSharing matches the line that a store logs once if a hook reads contexts.
var endOfSharing = regexp.MustCompile(`\A.* INFO idem: a hook of the store's client .*\n`)

// printsTheSame runs a program on PostgreSQL, with the release that it was written for and with the
// checkout.
func printsTheSame(t *testing.T, file string, origin *version, want string) {
	t.Helper()
	url := testenv.Backend(t, testenv.Postgres)

	for name, v := range map[string]*version{origin.commit: origin, "checkout": checkout} {
		printed := run(t, ".", v.standaloneProgram(t, file), url, testenv.UniqueName())
		if got := endOfSharing.ReplaceAllString(printed, ""); got != want {
			t.Errorf("built with %s, the program printed %q, want %q", name, got, want)
		}
	}
}
