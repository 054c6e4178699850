package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestConsoleShowsAndChangesRecordsOfMongoDB(t *testing.T) {
	t.Parallel()
	store := ownMongoDatabase(t, testenv.Backend(t, testenv.Mongo))
	changeInConsole(t, store)

	address := startConsole(t, "--store", store)
	for page, want := range map[string]string{"": "payments", "records": "pay-42"} {
		if got, err := get(t, address+page); err != nil || got.status != http.StatusOK || !strings.Contains(got.body, want) {
			t.Errorf("page %q: got %+v, %v, want %q", page, got, err, want)
		}
	}
}

// MongoDB reads a missing collection as an empty one, and creates it with the first write.
func TestOnlyMigrateCreatesTheCollectionOfMongoDB(t *testing.T) {
	t.Parallel()
	store := ownMongoDatabase(t, testenv.Backend(t, testenv.Mongo))

	for _, step := range []struct {
		command string
		status  int
		text    string
	}{
		{"doctor", 1, "idem migrate"},
		{"migrate --print", 1, "remove --print"},
		{"list", 1, "has no collection"},
		{"show pay-42", 1, "has no collection"},
		{"migrate", 0, "up to date"},
		{"migrate", 0, "up to date"},
		{"doctor", 0, "in sync"},
		{"show pay-42", 3, "no record found"},
	} {
		got := command(t, append(strings.Fields(step.command), "--store", store)...)
		if got.status != step.status || !strings.Contains(got.stdout+got.stderr, step.text) {
			t.Errorf("%s: got %+v, want the status %d and %q", step.command, got, step.status, step.text)
		}
	}
}

func TestNoCommandPrintsThePasswordOfMongoDB(t *testing.T) {
	t.Parallel()
	const store = "mongodb://app:hunter2@" + testenv.Nobody + "," + testenv.Nobody + "/shop?serverSelectionTimeoutMS=1"

	for _, line := range []string{
		"list", "show k", "forget k --why test --yes", "doctor", "migrate", "purge", "console",
		"serve --upstream http://" + testenv.Nobody,
	} {
		got := command(t, append(strings.Fields(line), "--store", store)...)
		if got.status != 1 || !strings.Contains(got.stderr, "cannot connect to the store") || strings.Contains(got.stdout+got.stderr, "hunter2") {
			t.Errorf("%s: got %+v, want the status 1, the reason and no password", line, got)
		}
	}
}
