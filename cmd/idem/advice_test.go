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

// payouts returns a function that runs a payout's steps, of which the one called "pay" times out
// unless the key is "paid".
func (s *session) payouts(g idem.Guarantee, opts ...idem.WrapOption) func(key string, steps ...string) {
	s.t.Helper()
	var toRun []string
	op := s.operation("payouts", g, idem.WithRetention(7*24*time.Hour))
	payOut, err := idem.Wrap(op, "pay out", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) (int, error) {
		for _, step := range toRun {
			if _, err := idem.Step(ctx, step, func(context.Context) (int, error) {
				if step == "pay" && key != "paid" {
					return 0, context.DeadlineExceeded
				}
				return 500, nil
			}); err != nil {
				return 0, err
			}
		}
		return 500, nil
	}, opts...)
	testenv.Must(s.t, err)
	return func(key string, steps ...string) {
		toRun = steps
		_, _ = payOut(s.t.Context(), key)
		time.Sleep(time.Second)
	}
}

func TestNotRunExplainsHowEachKindOfCallContinues(t *testing.T) {
	t.Parallel()
	const continues, runs = "The function will continue after its finished steps", "The next call will run the function"
	for _, c := range []struct {
		guarantee      idem.Guarantee
		opts           []idem.WrapOption
		steps          []string
		question, done string
	}{
		{idem.AtMostOnce, nil, []string{"pay"}, runs, "Recorded as not run."},
		{idem.AtMostOnce, nil, []string{"reserve", "pay"}, continues, "after its finished steps when its client retries"},
		{idem.AtLeastOnce, []idem.WrapOption{idem.Resumable()}, []string{"reserve", "pay"}, continues, "after its finished steps when Resume picks it up"},
	} {
		inSession(t, func(s *session) {
			s.payouts(c.guarantee, c.opts...)("k", c.steps...)
			s.decline("resolve k --not-run").wants(exitNotChanged, c.question)
			s.change("resolve k --not-run").wants(exitDone, c.done, "no: Warning")
		})
	}
}

func TestOutcomeOfAWholeResumableCallIsRefusedWithTheCommandsThatRemain(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		payOut := s.payouts(idem.AtLeastOnce, idem.Resumable())
		payOut("paid", "reserve", "pay")
		payOut("k", "reserve", "pay")
		s.run("show k").wants(exitDone, "no: names a step")

		s.change("resolve k --succeeded 500").wants(exitFailed, `--step "pay" --succeeded RESULT`, "--not-run", "add --skip-steps")
		s.change("resolve k --step pay --succeeded 500").wants(exitDone)
		s.change("resolve k --succeeded 500").wants(exitFailed, "--continue", "no: RESULT")
		s.change("resolve k --succeeded 500 --skip-steps").wants(exitDone, "Outcome recorded.")
		s.run("show k").wants(exitDone, "no: --interrupted")
	})
}

func TestNoCheckIsSuggestedOnlyIfItWouldHelp(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		op := s.operation("payments", idem.AtMostOnce)
		attempt(s.t, op, "sample", nil)
		attempt(s.t, op, "paid", nil)
		attempt(s.t, op, "lost", context.DeadlineExceeded)
		const suggestion, sample = "add --no-check", "For comparison, a recent result is"

		s.change("resolve lost --succeeded 5").wants(exitFailed, suggestion, sample)
		s.change("resolve paid --succeeded 5").wants(exitNotChanged, "add --replace", "no: "+suggestion)
		s.run("resolve paid --succeeded 5 --replace --why test").wants(exitFailed, suggestion)
		s.change("resolve paid --http-status 201").wants(exitFailed, "with --succeeded")
		s.decline(`resolve lost --succeeded {"id":"ch_8","cents":5}`).wants(exitNotChanged, sample)

		testenv.Must(s.t, idem.Do(s.t.Context(), "busy", func(context.Context) error {
			s.run("resolve busy --succeeded 5 --replace --why test").wants(exitNotChanged, "running", "no: "+suggestion)
			return nil
		}, idem.On(op)))
	})
}

func TestOnlyAJSONBodyLosesItsByteOrderMark(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{"\ufeff{}": `body "{}"`, "\ufeffa,b": `body "\ufeffa,b"`} {
		_, question, err := (&outcomeFlags{status: 201, body: body}).toHTTPFinding()
		if err != nil || !strings.Contains(question, want) {
			t.Errorf("got %s and %v, want the %s", question, err, want)
		}
	}
}

func TestErrorWithoutASampleIsUnchanged(t *testing.T) {
	t.Parallel()
	if got := addSampleToError(errors.New("refused"), nil); got.Error() != "refused" {
		t.Errorf("got %q", got)
	}
}

func TestShowPrintsOnlyWhatItsFlagsAskFor(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		payOut := s.payouts(idem.AtMostOnce)
		payOut("paid", "pay")
		payOut("k", "pay")

		s.run("show k --json").wants(exitDone, `"status": "unknown"`, "no: stepKey", "no: interrupted")
		s.run("show k --json --interrupted").wants(exitDone, `"interrupted": [ "pay" ]`)
		s.run("show k --interrupted").wants(exitDone, "pay", "no: status")
		s.run("show paid --interrupted").wants(exitDone, "Found no interrupted step")
		s.run("show k").wants(exitDone, "the function may have run", "no: names a step")

		key := s.run("show k --purpose payout --step pay")
		key.wants(exitDone, "no: Warning", "no: status")
		s.run("show k --purpose payout --step pay --json").wants(exitDone, `"stepKey": "`+key.text+`"`)
		s.run("show k --purpose payout --step Pay").wants(exitDone, "Warning: You asked for the key of step")
		s.run("show k --purpose payout --outside-steps").wants(exitDone)
		s.run("show k --purpose payout").wants(exitFailed, "add --step with the step")
		s.run("list --purpose payout").wants(exitFailed, "add --step with the step")
	})
}

func TestShowDatesARecordsFirstRunItsLastRunAndItsExpiry(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		op := s.operation("payments", idem.AtLeastOnce)
		attempt(s.t, op, "k", context.DeadlineExceeded)
		s.run("show k").wants(exitDone, "began 2000-01-01 00:00:00", "no: last run 2000")

		time.Sleep(time.Minute)
		testenv.Must(s.t, idem.Do(s.t.Context(), "k", func(context.Context) error {
			s.run("show k").wants(exitDone, "no: kept")
			return nil
		}, idem.On(op)))
		s.run("show k").wants(exitDone, "began 2000-01-01 00:00:00", "last run 2000-01-01 00:01:00", "kept until 2000-01-02 00:01:00", "no: "+admin.ExpiryWarning)
		s.run("list").wants(exitDone, "no: SETTLE BY")

		abandon(s.t, s.operation("charges", idem.AtLeastOnce, idem.WithRerunWindow(shortWindow), idem.WithRetention(time.Hour)), "charged")
		s.run("show charged").wants(exitDone, admin.ExpiryWarning)
	})
}

func TestKeyThatIsNotFoundHasAHintOnlyIfItMayBeEncoded(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		const addHex, decode = "add --hex", "have your shell decode it"
		attempt(s.t, s.operation("payments", idem.AtMostOnce), `a\b`, nil)
		attempt(s.t, s.operation("payments", idem.AtMostOnce), "c\td", nil)

		s.run(`show a\b`).wants(exitDone)
		s.run(`show missing`).wants(exitNotFound, "no: "+addHex, "no: "+decode)
		s.run(`show x\ty`).wants(exitNotFound, decode)
		s.run(`show c\td`).wants(exitNotFound, "similar keys", "no: "+decode, "no: more, which")
		s.run(`show hex:ff`).wants(exitNotFound, addHex)
		s.run(`show hex:ff --hex`).wants(exitNotFound, "no: "+addHex)
	})
}

func TestShortenedListOfRecordsSaysThatThereAreMore(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		op := s.operation("payments", idem.AtMostOnce)
		for i := range admin.DefaultLimit + 2 {
			attempt(s.t, op, "same", context.DeadlineExceeded, idem.WithScope(strconv.Itoa(i)))
			attempt(s.t, op, idem.JoinKey(strconv.Itoa(i), "part"), nil)
		}

		s.run("show same").wants(exitFailed, "and 2 more, which idem list --key shows")
		s.run("show part").wants(exitNotFound, "and 2 more, which idem list --key shows")
		s.run("list --key same").wants(exitDone, "no: part", "no: Raise --limit")
		s.run("list --status unknown").wants(exitDone, "no: Raise --limit")
	})
}

func TestEmptyListSaysWhetherItReadTheWholeStore(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		op := s.operation("payments", idem.AtMostOnce)
		const moreThanAPage = 501
		for i := range moreThanAPage {
			attempt(s.t, op, strconv.Itoa(i), nil)
		}
		s.run("list --status failed --scan 1").wants(exitDone, "Only a part of the store was searched", "Read only")
		s.run("list --status failed").wants(exitDone, "No matching records.")
	})
}

func TestUnknownResumableCallIsShownWithAdviceToLookForItsStep(t *testing.T) {
	t.Parallel()
	if got := explainStatus(&admin.Record{Status: admin.Unknown, Input: new(admin.Outcome)}); !strings.Contains(got, "if idem show --interrupted names a step") {
		t.Errorf("got %q", got)
	}
}
