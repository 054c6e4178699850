package console_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestPageNeverSilentlyComputesTheWrongKeyForACallWithSteps(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	var inside, outside string
	_ = idem.Do(t.Context(), "lost", func(ctx context.Context) error {
		run, _ := idem.FromContext(ctx)
		inside, outside = run.StepKey("payout", "pay"), run.StepKey("payout")
		return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (bool, error) { return false, context.DeadlineExceeded }))
	}, idem.On(op))
	s := open(t, d)

	for query, want := range map[string]string{
		"in-step=": "Enter the step", "in-step=pay": inside, "in-step=Pay": "stopped in", "outside-steps=yes": outside,
		"in-step=pay&outside-steps=yes": outside,
	} {
		p := s.get("step-key?purpose=payout&" + query + "&" + s.get(lostRecord).form().Encode())
		if !p.says(want) || p.says(outside) != (want == outside) {
			t.Errorf("%s: want %q, but got %s", query, want, p.body)
		}
	}
}

func TestConfirmationShowsTheMismatchThatAnOverrideWaives(t *testing.T) {
	t.Parallel()
	const want = "unlike the recent ones"
	op, d := payments(t)
	pay(t, op, "paid", nil)
	lose(t, op, "lost")
	s := open(t, d, console.WithActions(ann))

	for box, isAccepted := range map[string]bool{"skip": false, "override": true} {
		p := s.post(lostChange, s.get(lostRecord).form("action", "succeeded", "result", "5", "why", "ticket 7", box, "yes"))
		if !p.says(want) || p.says(want+", and callers may receive an error or zero values, because") || p.says("Confirm this change") != isAccepted {
			t.Errorf("%s: want %q without details of other results, and a confirmation: %t, but got %s", box, want, isAccepted, p.body)
		}
	}
}

func TestOverviewStartsWithDeadLetters(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	op := stores.Operation(t, "events", d, idem.AtLeastOnce)
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return idem.Permanent(errors.New("no such topic"))
	})
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(publish(t.Context(), "k"), op.Drain(t.Context())))

	top, _, _ := strings.Cut(open(t, d).get("").body, "Unknown and stuck")
	if !strings.Contains(top, ">1 dead letter<") || !strings.Contains(top, "Retry them together") {
		t.Errorf("want the dead letters in the summary and above the unknown outcomes, but got %s", top)
	}
}

func TestOverviewsListOfUnknownOutcomesReadsTheWholeStore(t *testing.T) {
	t.Parallel()
	_, d := payments(t)
	s := open(t, large{d})
	if all := s.get(s.get("").linkTo(t, "status=unknown")); all.says("there may be more") || !all.says("pay-lost") {
		t.Errorf("want every unknown outcome, but got %s", all.body)
	}
}

func TestReversedTimesAreRefused(t *testing.T) {
	t.Parallel()
	_, d := payments(t)
	if p := open(t, d).get("records?since=1h&until=2h"); p.status != http.StatusBadRequest || !p.says("must be earlier") {
		t.Errorf("got %d and %s, want an error about the times", p.status, p.body)
	}
	if p := open(t, d).get("records?since=2h&until=1h"); p.status != http.StatusOK {
		t.Errorf("got %d and %s for times in the right order, want the list", p.status, p.body)
	}
}
