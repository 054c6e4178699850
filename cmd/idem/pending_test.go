package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

const retryCharges = "retry --operation payments --function charge"

// pendingPayments leaves a payment unfinished for each key, whose error is that key without its last
// character.
func (s *session) pendingPayments(keys ...string) {
	s.t.Helper()
	op := s.operation("payments", idem.AtLeastOnce)
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(_ context.Context, key string) (bool, error) {
		return false, errors.New(key[:len(key)-1])
	}, idem.UntilDone())
	testenv.Must(s.t, err)
	for _, key := range keys {
		_, _ = pay(s.t.Context(), key)
	}
	time.Sleep(time.Hour)
	testenv.Must(s.t, op.ResumeOnce(s.t.Context()))
}

func TestRetryShowsUnfinishedCallsByErrorBeforeItRunsThem(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		s.change(retryCharges+" --error down").wants(exitNotChanged, "has no unfinished calls", "--error requires --dead-letters")
		s.pendingPayments("Down1", "Down2", "locked1")
		s.run("list").wants(exitDone, `Unfinished calls of "charge" in "payments": 3. The oldest began 1 hour ago.`, `--function "charge"`)

		const summary = "CALLS SKIPPED OLDEST BEGAN FIRST WINDOW ENDS ERROR 2 0 1 hour ago 22 hours from now Down"
		s.run(retryCharges+" --why test").wants(exitNotChanged, summary, "locked", "confirmation requires a terminal")
		s.change(retryCharges+" --error typo").wants(exitNotChanged, summary, `none of these errors contains "typo"`)
		s.change(retryCharges+" --error down").wants(exitDone, summary, "Calls now due: 2.", "no: locked")
		s.change(retryCharges).wants(exitDone, "Already due, and waiting only for Resume: 2.", "no: Skipping", summary,
			"Calls now due: 1. They'll run", "no: overdue")
		s.change(retryCharges).wants(exitNotChanged, "all of these calls are already due")
	})
}

func TestCallThatAnOperatorRanNowStillBecomesUnknownWhenItsWindowEnds(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		s.pendingPayments("down1")
		s.run("show down1").wants(exitDone, "next run", "window ends", "(22 hours from now)", "use idem retry")
		s.run("show down1 --json").wants(exitDone, `"nextRun"`, `"windowEndsAt"`)
		s.change("retry down1").wants(exitDone, "The call is now due")
		s.change("retry down1").wants(exitDone, "The call is now due")

		time.Sleep(22*time.Hour + time.Minute)
		s.run("list --status unknown").wants(exitDone, "down1")
		s.run("show down1").wants(exitDone, "unknown", "last error down")
		s.change(retryCharges).wants(exitNotChanged, "has no unfinished calls")
	})
}

func TestRetryOfAFunctionCoversItsJobsAndItsCalls(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		s.pendingPayments("down1")
		op := s.operation("payments", idem.AtLeastOnce)
		enqueue, err := idem.Later(op, "charge", idem.KeyOf(strings.Clone), func(context.Context, string) error { return errors.New("down") })
		testenv.Must(s.t, err)
		testenv.Must(s.t, errors.Join(enqueue(s.t.Context(), "job"), op.Drain(s.t.Context())))
		s.change(retryCharges).wants(exitDone, "Jobs now due: 1.", "Calls now due: 1.")
	})
}

func TestCommandsSayWhenNoProcessPicksUpACall(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		const advice = "a function still has this name"
		s.pendingPayments("down1", "down2")
		s.run("list").wants(exitDone, "no: overdue")

		time.Sleep(time.Hour)
		s.run("list").wants(exitDone, "The oldest is overdue.", advice)
		s.change(retryCharges).wants(exitDone, "2 overdue calls", advice, "Calls now due: 2.", "no: They'll run")

		time.Sleep(time.Hour)
		s.change(retryCharges).wants(exitNotChanged, "2 overdue calls", "already due")
		s.change("retry down1").wants(exitDone, "This call is overdue", advice)
	})
}

func TestAuditLogSaysWhetherARetryChangedAnything(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		const changed, unchanged = "has changed a record", "request changed nothing"
		s.pendingPayments("down1")
		s.change("retry --operation payments --function refund").wants(exitNotChanged, unchanged, "no: "+changed)
		s.change("retry down1").wants(exitDone, changed, "no: "+unchanged)
		s.change("retry down1").wants(exitDone, unchanged, "no: "+changed)
	})
}

func TestMistypedPurposeCausesAWarning(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		attempt(s.t, s.operation("payments", idem.AtMostOnce), "paid", nil)
		s.run("show paid --purpose=").wants(exitDone, "the purpose is empty")
		s.run("show paid --purpose=charge").wants(exitDone, "no: Warning")
	})
}
