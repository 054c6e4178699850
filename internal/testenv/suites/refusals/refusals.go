// Package refusals lists every error that a transport can receive from idem, so that each
// transport's tests can record what its clients are told.
package refusals

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
)

const delay = 2500 * time.Millisecond

var errorsByName = []struct {
	name string
	err  error
}{
	{"in progress", &idem.Error{Reason: idem.ErrInProgress, RetryAfter: delay}},
	{"in progress, no delay", &idem.Error{Reason: idem.ErrInProgress}},
	{"in progress, wrapped", fmt.Errorf("charge: %w", &idem.Error{Reason: idem.ErrInProgress, RetryAfter: delay})},
	{"pending", &idem.Error{Reason: idem.ErrPending, RetryAfter: delay, Detail: "the provider did not respond"}},
	{"unknown for now", &idem.Error{Reason: idem.ErrOutcomeUnknown, RetryAfter: delay}},
	{"unknown", &idem.Error{Reason: idem.ErrOutcomeUnknown, Final: true}},
	{"mismatch", &idem.Error{Reason: idem.ErrMismatch}},
	{"expired", &idem.Error{Reason: idem.ErrKeyExpired}},
	{"omitted", &idem.Error{Reason: idem.ErrResultOmitted}},
	{"only committed", &idem.Error{Reason: idem.ErrResultOmitted, Err: api.ErrOnlyCommitted}},
	{"unreadable", &idem.Error{Reason: idem.ErrUnreadable}},
	{"store", &idem.Error{Reason: idem.ErrStore, RetryAfter: delay}},
	{"store, caused by another reason", &idem.Error{Reason: idem.ErrStore, Err: idem.ErrMismatch}},
	{"overloaded", &idem.Error{Reason: idem.ErrStore, Err: idem.ErrOverloaded}},
	{"lease lost", &idem.Error{Reason: idem.ErrLeaseLost}},
	{"another run committed", &idem.Error{Reason: idem.ErrLeaseLost, Err: enlist.ErrAlreadyCommitted}},
	{"this run committed", &idem.Error{Reason: idem.ErrConfig, Err: enlist.ErrAlreadyCommitted}},
	{"invalid key", &idem.Error{Reason: idem.ErrInvalidKey}},
	{"misconfigured", &idem.Error{Reason: idem.ErrConfig}},
	{"no reason", new(idem.Error)},
	{"replayed failure", &idem.ReplayedError{Message: "declined"}},
	{"other error", errors.New("declined")},
}

var logLine = regexp.MustCompile(`level=(\w+) msg=("[^"]*")`)

// Check passes each error to respond, which describes a client's response in one line. It compares
// those lines, and whatever respond logged, with the file at path.
func Check(t *testing.T, path string, respond func(logger *slog.Logger, err error) string) {
	t.Helper()
	var got strings.Builder
	for _, e := range errorsByName {
		var log testenv.Log
		fmt.Fprintf(&got, "%s: %s\n", e.name, respond(log.Logger(), e.err))
		for _, line := range logLine.FindAllStringSubmatch(strings.Join(log.Lines(), "\n"), -1) {
			fmt.Fprintf(&got, "\tlogs %s %s\n", line[1], line[2])
		}
	}

	want, err := os.ReadFile(path)
	testenv.Must(t, err)
	if got.String() != string(want) {
		t.Errorf("got\n%s\nwant, as in %s,\n%s", got.String(), path, want)
	}
}
