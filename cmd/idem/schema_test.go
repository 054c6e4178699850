package main

import (
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCommandsFindATableByItsSchemaWithoutASearchPath(t *testing.T) {
	t.Parallel()
	url := testenv.Backend(t, testenv.Postgres)
	schema := made(t, "postgres", url, "CREATE SCHEMA ", "DROP SCHEMA ", " CASCADE")
	address := url + "&search_path=%22%22#" + schema + ".records"
	wantOutput := func(want string, args ...string) {
		t.Helper()
		if got := command(t, append(args, "--store", address)...); got.status != exitDone || !strings.Contains(got.stdout, want) {
			t.Errorf("%q: got %+v, want the status 0 and %q", args, got, want)
		}
	}

	wantOutput(`CREATE INDEX records_purge ON "`+schema+`".records`, "migrate", "--print")
	wantOutput("up to date", "migrate")
	wantOutput("round trip", "doctor")

	attempt(t, operation(t, open(t, url+"&search_path="+schema+"#records"), "payments", idem.AtMostOnce), "pay-42", nil)
	wantOutput("pay-42", "list")
}
