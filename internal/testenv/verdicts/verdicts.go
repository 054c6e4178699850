// Package verdicts checks what a driver's Verify makes of a server.
package verdicts

import (
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
)

// Want describes the expected result. The zero value means no error and no warning.
type Want struct {
	Refusal string // part of an error that wraps [driver.ErrUnfit]
	Failure string // part of an error that doesn't
	Warning string // part of the only warning
}

// Check fails the test unless the warnings and the error match.
func (w Want) Check(tb testing.TB, warnings []string, err error) {
	tb.Helper()
	switch message := w.Refusal + w.Failure; {
	case message != "":
		if err == nil || !strings.Contains(err.Error(), message) || errors.Is(err, driver.ErrUnfit) != (w.Refusal != "") {
			tb.Errorf("got the error %v (ErrUnfit: %t), want %+v", err, errors.Is(err, driver.ErrUnfit), w)
		}
	case err != nil:
		tb.Errorf("got the error %v, want %+v", err, w)
	case w.Warning == "":
		if len(warnings) > 0 {
			tb.Errorf("got the warnings %q, want none", warnings)
		}
	case len(warnings) != 1 || !strings.Contains(warnings[0], w.Warning):
		tb.Errorf("got the warnings %q, want one with %q", warnings, w.Warning)
	}
}
