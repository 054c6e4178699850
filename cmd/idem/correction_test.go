package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/payouts"
)

// resolvePayout resolves po-1 at its current fence.
func (s *session) resolvePayout(flags string) printed {
	s.t.Helper()
	time.Sleep(time.Second)
	record, _, err := s.operation("payouts", idem.AtLeastOnce).Inspect(s.t.Context(), "po-1", idem.WithScope("send"))
	testenv.Must(s.t, err)
	return s.change(fmt.Sprintf("resolve po-1 --fence %d %s", record.Fence, flags))
}

// declinedDebit returns a service whose debit is still processing, although an operator recorded a decline.
func (s *session) declinedDebit() *payouts.Service {
	s.t.Helper()
	service := payouts.Start(s.t, s.store, time.Hour, payouts.Bank{IsSlow: true}, idem.ReplayableSentinel("declined", errBankDeclined))
	service.Pay(1)
	s.resolvePayout("--step pay --failed declined --error declined").wants(exitDone)
	return service
}

func TestMistakenNotRunOfAHeldBackCallIsCorrectedWithoutAnOverride(t *testing.T) {
	t.Parallel()
	for _, heldFor := range []time.Duration{0, 30 * time.Hour} {
		inSession(t, func(s *session) {
			service := payouts.Start(s.t, s.store, time.Hour, payouts.Bank{LosesReplies: true})
			service.Pay(1)
			service.Set(payouts.Bank{Step: "backup"})
			service.ResumeAfter(2 * time.Hour)
			service.ResumeAfter(heldFor)
			s.resolvePayout("--not-run").wants(exitDone)

			s.resolvePayout(`--step pay --succeeded "tr_1" --replace`).wants(exitFailed, "to end it, leave out --step")
			s.resolvePayout(`--succeeded "tr_1" --replace`).wants(exitDone, "Outcome recorded", "finish that work yourself")
			if service.ResumeAfter(time.Hour); service.Seen().Requests != 1 {
				s.t.Errorf("after %v, got %+v, want one request", heldFor, service.Seen())
			}
		})
	}
}

func TestNotRunNeverSeemsToTakeBackAStepsOutcome(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		service := s.declinedDebit()
		for _, flags := range []string{"--step pay --not-run --replace", "--step pay --not-run", "--not-run --replace"} {
			s.resolvePayout(flags).wants(exitNotChanged, `step "pay" keeps its outcome`, "acts on this outcome in its next run",
				"with --step and --replace", "cancel it there", "no: without --step")
		}

		// No other payout has a result to compare with.
		s.resolvePayout(`--step pay --replace --succeeded "tr_1" --no-check`).wants(exitDone, "until you continue it, or a client retries")
		s.resolvePayout("--continue").wants(exitDone)
		if service.ResumeAfter(time.Hour); service.Seen().Requests != 1 || !slices.Equal(service.Seen().Saved, []string{"tr_1"}) {
			s.t.Errorf("got %+v, want one request, and its receipt saved", service.Seen())
		}
	})
}

func TestStepOfAnEndedCallIsRefusedWithoutAskingForTheSameFlags(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		s.declinedDebit().Pay(1)
		for _, flags := range []string{`--succeeded "tr_1" --replace`, `--succeeded "tr_1"`, "--not-run --replace"} {
			s.resolvePayout("--step pay "+flags).wants(exitNotChanged, "the call has ended", "the whole call's outcome", "no: add --replace")
		}
	})
}
