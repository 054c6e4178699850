package idemtest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// wantVerdict runs a schedule with two faults. want is the first line of its report, or "" if it
// must pass.
func wantVerdict(t *testing.T, build func(*Process) Call, s faultSchedule, want string) {
	t.Helper()
	c, err := newConfig(build, nil)
	testenv.Must(t, err)

	w := c.runSchedule(t, s)
	timeline := strings.Join(w.timeline, "\n")
	if !strings.Contains(timeline, "** "+s.second.String()) {
		t.Errorf("got the timeline\n%s\nwant %q in it", timeline, s.second)
	}
	if got := w.failureReport(); verdict(got) != want {
		t.Errorf("%s, then %s: got\n%s\nwant %q", s, s.second, got, want)
	}
}

func TestCallIsResumedAfterResumeDiesBeforeItsClaim(t *testing.T) {
	t.Parallel()
	m := mistakes["resumed function needs its caller"]
	s := faultSchedule{first: faultInjection{Crash, "after charge"}, resumeBeforeRetry: true, second: faultInjection{Crash, "before claim"}}

	wantVerdict(t, m.as(false), s, "")
	wantVerdict(t, m.as(true), s, "Resume did not finish the call")
}

func TestJobIsResumedAfterResumeDiesBeforeItsClaim(t *testing.T) {
	t.Parallel()
	s := faultSchedule{first: faultInjection{Crash, "before publish"}, resumeBeforeRetry: true, second: faultInjection{Crash, "before claim of publish"}}
	onlyInFirstAttempt := func(p *Process) Call {
		publish := p.Effect("publish", After(), Keyed())
		events := quietOperation(p, "events", idem.AtLeastOnce)
		p.Resume(events)
		announce, err := idem.Later(events, "publish", orderKey, func(ctx context.Context, _ string) error {
			if run, _ := idem.FromContext(ctx); run.Number() > 1 {
				return nil
			}
			return testenv.ErrorOf(send(ctx, publish))
		})
		p.Must(err)
		return booking(p, func(ctx context.Context) error { return announce(ctx, "order-7") })
	}

	wantVerdict(t, mistakes["event before the commit"].as(false), s, "")
	wantVerdict(t, onlyInFirstAttempt, s, "publish was lost")
}

func TestProcessCannotResumeIfItsStoreCannot(t *testing.T) {
	t.Parallel()
	w := new(config).newWorld(opaque{plainMemory(t)}, faultSchedule{})
	op, err := idem.New("events", w.newProcess().Store(), idem.AtLeastOnce)
	testenv.Must(t, err)
	_, err = idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })
	testenv.WantMessage(t, err, "driver.Resumer", "driver.Resolver", "idemtest.opaque")
}

func TestTransientErrorOfAnEffectIsNoDifferingReplay(t *testing.T) {
	t.Parallel()
	for _, second := range []faultInjection{{Outage, "before mail"}, {Timeout, "after mail"}} {
		s := faultSchedule{first: faultInjection{Pause, "after claim"}, second: second}
		wantVerdict(t, mistakes["effect after the call"].as(false), s, "")
	}
}

func TestLostReplyOfTheStoreIsNoDifferingReplay(t *testing.T) {
	t.Parallel()
	s := faultSchedule{first: faultInjection{Pause, "after publish"}, second: faultInjection{LostReply, "to commit"}}
	wantVerdict(t, mistakes["event before the commit"].as(false), s, "")
}

// mailingAfterTheCall sends a mail after each call. answer makes the response from the error of the
// mail.
func mailingAfterTheCall(answer func(p *Process, err error) (string, error)) func(*Process) Call {
	return func(p *Process) Call {
		op, mail := quietOperation(p, "orders", idem.AtLeastOnce), p.Effect("mail", Keyed())
		return Func(func(ctx context.Context) (string, error) {
			if err := idem.Do(ctx, "order-7", func(context.Context) error { return nil }, idem.On(op)); err != nil {
				return "", err
			}
			return answer(p, testenv.ErrorOf(mail.Do(ctx, "order-7")))
		})
	}
}

func TestDifferingReplayIsFoundDespiteASecondFault(t *testing.T) {
	t.Parallel()
	const differs = "a replay differs from the first result"
	outage := faultSchedule{first: faultInjection{Pause, "after claim"}, second: faultInjection{Outage, "before mail"}}
	duplicate := faultSchedule{first: outage.first, second: faultInjection{Duplicate, "before mail"}}

	anotherResult := mailingAfterTheCall(func(_ *Process, err error) (string, error) {
		if errors.Is(err, ErrOutage) {
			return "done without a mail", nil
		}
		return "done", err
	})
	wantVerdict(t, anotherResult, outage, differs)

	finalFailure := mailingAfterTheCall(func(_ *Process, err error) (string, error) {
		if errors.Is(err, ErrOutage) {
			return "", &idem.ReplayedError{}
		}
		return "done", err
	})
	wantVerdict(t, finalFailure, outage, differs)

	failingIn := func(process int) func(*Process) Call {
		return mailingAfterTheCall(func(p *Process, err error) (string, error) {
			if p.number == process {
				return "", errRefused
			}
			return "done", err
		})
	}
	wantVerdict(t, failingIn(4), outage, differs)    // the retry after the outage
	wantVerdict(t, failingIn(3), duplicate, differs) // a duplicate explains no error
}

func TestAdviceForALostEffectNamesWhatAResumableCallStillLacks(t *testing.T) {
	t.Parallel()
	// Each row follows the advice of the one before it.
	for _, tc := range []struct {
		resumable, resumes, untilDone bool
		advice                        string
	}{
		{advice: "use idem.UntilDone"},
		{resumable: true, advice: "call Process.Resume"},
		{resumable: true, resumes: true, advice: "instead of idem.Resumable"},
		{resumable: true, resumes: true, untilDone: true},
	} {
		c, err := newConfig(func(p *Process) Call {
			charge, ship := p.Effect("charge", Keyed()), p.Effect("ship", After("charge"), Keyed())
			payments := quietOperation(p, "payments", idem.AtLeastOnce)
			var opts []idem.WrapOption
			if tc.resumable {
				opts = append(opts, idem.Resumable())
			}
			if tc.untilDone {
				opts = []idem.WrapOption{idem.UntilDone()}
			}
			if tc.resumes {
				p.Resume(payments)
			}
			pay, err := idem.Wrap(payments, "pay", orderKey, func(ctx context.Context, _ string) (string, error) {
				if _, err := step(ctx, charge); err != nil {
					return "", err
				}
				return step(ctx, ship)
			}, opts...)
			p.Must(err)
			return Func(func(ctx context.Context) (string, error) { return pay(ctx, "order-7") })
		}, nil)
		testenv.Must(t, err)

		report := c.runSchedule(t, faultSchedule{first: faultInjection{Timeout, "after charge"}, clientNeverRetries: true}).failureReport()
		if !strings.Contains(report, tc.advice) || tc.advice == "" && report != "" {
			t.Errorf("%+v: got the report\n%s", tc, report)
		}
	}
}
