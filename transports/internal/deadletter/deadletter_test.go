package deadletter_test

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/idem-go/idem/transports/internal/deadletter"
)

func TestReasonIsTextThatADatabaseAcceptsAndStillMatchesItsError(t *testing.T) {
	t.Parallel()
	const mysqlTextSize = 1<<16 - 1
	for _, message := range []string{"declined", "a\x00b", "Ren\xe9e", strings.Repeat("€", 30_000), strings.Repeat("\x00", 30_000)} {
		original := errors.New(message)
		reason := deadletter.Storable(original)
		text := reason.Error()
		if !errors.Is(reason, original) || !utf8.ValidString(text) || strings.Contains(text, "\x00") || len(text) > mysqlTextSize {
			t.Errorf("%.20q: got %d bytes, which begin with %.20q", message, len(text), text)
		}
	}
}

func TestReasonThatIsAlreadyStorableIsNotWrapped(t *testing.T) {
	t.Parallel()
	for _, reason := range []error{nil, errors.New("declined")} {
		if got := deadletter.Storable(reason); got != reason { //nolint:errorlint // a function may compare with ==
			t.Errorf("got %#v, want %#v", got, reason)
		}
	}
}
