package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

const retryDeadLetters = "retry --operation events --function publish --dead-letters"

// deadLetters returns a function that stores a job that fails permanently with this message.
func (s *session) deadLetters() func(key, message string) {
	s.t.Helper()
	op := s.operation("events", idem.AtLeastOnce, idem.WithRetention(7*24*time.Hour))
	var failure string
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return idem.Permanent(errors.New(failure))
	})
	testenv.Must(s.t, err)
	return func(key, message string) {
		failure = message
		testenv.Must(s.t, errors.Join(publish(s.t.Context(), key), op.Drain(s.t.Context())))
	}
}

func TestRetryOfDeadLettersShowsWhatItRequeuesAndWhatItLeaves(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		s.change(retryDeadLetters).wants(exitNotChanged, `"publish" has no dead letters`)

		fail := s.deadLetters()
		fail("old", "outage")
		time.Sleep(24 * time.Hour)
		s.change(retryDeadLetters).wants(exitNotChanged, `Skipping "old", because it was stored`, "all of these dead letters were skipped")

		fail("new", "outage")
		fail("refused", "decline")
		const summary = "JOBS SKIPPED FIRST FAILED LAST FAILED ERROR 2 1 1 day ago now outage"
		s.change(retryDeadLetters+" --error typo").wants(exitNotChanged, summary, "decline", `none of these errors contains "typo"`)
		s.change(retryDeadLetters+" --error outage").wants(exitDone, summary, "Jobs now due: 1.", "no: decline", "no: Left alone", "no: more errors")
	})
}

func TestRetryOfDeadLettersCountsThoseThatSomeoneElseRetriedFirst(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		fail := s.deadLetters()
		fail("first", "outage")
		fail("second", "outage")
		s.onOutput = func() { s.change("retry second").wants(exitDone) }
		s.change(retryDeadLetters).wants(exitDone, "Left alone because they changed in the meantime: 1.", "Jobs now due: 1.")
	})
}

func TestEveryDeadLetterIsListedAlthoughOnlySomeErrorsAreSummarized(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		fail := s.deadLetters()
		const count = admin.DefaultLimit + 1
		for i := range count {
			fail(strconv.Itoa(i), "code E"+strconv.Itoa(i))
		}
		attempt(s.t, s.operation("payments", idem.AtMostOnce), "paid", nil)

		s.run("list --dead-letters").wants(exitDone, "publish", "no: paid", "no: Raise --limit")
		s.run(retryDeadLetters+" --why test").wants(exitNotChanged, "There are "+strconv.Itoa(count-maxErrorsShown)+" more errors")
	})
}
