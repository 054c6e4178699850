package tests_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/ratelog"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var errBrokerDown = errors.New("the broker is down")

// leaveWaiting stores calls of the function "publish" whose first run fails.
func leaveWaiting[In any](t *testing.T, store driver.Driver, key func(In) string, ins ...In) {
	t.Helper()
	op := stores.Operation(t, "events", store, idem.AtLeastOnce, idem.WithTypeName[In]("event"))
	publish, err := idem.Later(op, "publish", idem.KeyOf(key), func(context.Context, In) error { return errBrokerDown }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	for _, in := range ins {
		testenv.Must(t, publish(t.Context(), in))
	}
	testenv.Must(t, op.Drain(t.Context()))
}

func TestPermanentErrorEndsACallOfLaterUnderPolicyRelease(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t), idem.WithFailurePolicy(idem.PolicyRelease))
	o.failWith(idem.Permanent(errDeclined))
	testenv.Must(t, o.publish(t.Context(), "event"))
	o.want(t)

	o.failWith(nil)
	o.resumeOnce(t)
	o.want(t)
	if got := o.op.FailurePolicy(); got != idem.PolicyRelease {
		t.Errorf("the operation has the policy %v, want its own", got)
	}
}

func TestCallOfLaterRunsUnderTheKeyWithWhichItWasStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prefix string
		random bool
	}{"random": {"", true}, "long": {strings.Repeat("k", 300), false}, "long and random": {strings.Repeat("k", 300), true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var given, seen []string
			key := func(string) (string, error) {
				given = append(given, c.prefix+"1")
				if c.random {
					given[len(given)-1] += rand.Text()
				}
				return given[len(given)-1], nil
			}
			op := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce)
			publish, err := idem.Later(op, "publish", key, func(ctx context.Context, _ string) error {
				run, _ := idem.FromContext(ctx)
				seen = append(seen, run.Key()+" "+run.StepKey("broker"))
				return errBrokerDown
			})
			testenv.Must(t, errors.Join(err, publish(t.Context(), "event"), op.Drain(t.Context())))
			testenv.Must(t, op.Resume(resume.OneRound(t.Context())))

			want := given[0]
			if c.random {
				want = want[:min(len(want), 100)] // the record has only the beginning of a long key
			}
			if len(seen) != 2 || seen[0] != seen[1] || !strings.HasPrefix(seen[0], want) {
				t.Errorf("the runs had the keys %q, want twice %q", seen, want)
			}
		})
	}
}

func TestWaitingCallRunsAfterAFieldWasRenamedWithAnAlias(t *testing.T) {
	t.Parallel()
	type before struct{ ID, Sum string }
	type after struct {
		ID     string
		Amount string `msgpack:",alias:Sum"`
	}
	store := stores.Memory(t)
	leaveWaiting(t, store, func(e before) string { return e.ID }, before{"7", "500"})

	var got after
	op := stores.Operation(t, "events", store, idem.AtLeastOnce, idem.WithTypeName[after]("event"))
	_, err := idem.Later(op, "publish", idem.KeyOf(func(e after) string { return e.ID }), func(_ context.Context, e after) error { got = e; return nil }, idem.WithoutFingerprint())
	testenv.Must(t, errors.Join(err, op.Resume(resume.OneRound(t.Context()))))
	if want := (after{"7", "500"}); got != want {
		t.Errorf("got the input %+v, want %+v", got, want)
	}
}

func TestFunctionRunsTheCallsOfItsFormerNameWithTheirStepKeys(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	old := newOutbox(t, store)
	old.failWith(errBrokerDown)
	testenv.Must(t, old.publish(t.Context(), "event"))
	old.want(t)

	var stepKey string
	op := stores.Operation(t, "events", store, idem.AtLeastOnce)
	_, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
		run, _ := idem.FromContext(ctx)
		stepKey = run.StepKey("publish")
		return nil
	}, idem.WithFormerName("publish"))
	testenv.Must(t, errors.Join(err, op.Resume(resume.OneRound(t.Context()))))

	record, _, err := op.Inspect(t.Context(), "event", idem.WithScope("publish"))
	if err != nil || !record.Recorded || !old.keys[stepKey] {
		t.Errorf("got the step key %q, %+v and %v, want an outcome and one of %v", stepKey, record, err, old.keys)
	}
}

func TestFormerNameMustBeFreeAndIsOnlyForLater(t *testing.T) {
	t.Parallel()
	op := newOutbox(t, stores.Memory(t)).op
	for name, former := range map[string]string{"a": "publish", "b": "b", "c": " "} {
		_, err := idem.Later(op, name, idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil }, idem.WithFormerName(former))
		wantError(t, err, idem.ErrConfig)
	}
	_, err := idem.Wrap(op, "d", idem.KeyOf(strings.Clone), func(context.Context, string) (int, error) { return 0, nil }, idem.WithFormerName("e"))
	wantError(t, err, idem.ErrConfig)
}

func TestRefusalsOfLaterNameLater(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	nothing := func(context.Context, string) error { return nil }
	for _, err := range []error{
		testenv.ErrorOf(idem.Later(o.op, "channel", func(chan int) (string, error) { return "k", nil }, func(context.Context, chan int) error { return nil }, idem.WithoutFingerprint())),
		testenv.ErrorOf(idem.Later(o.op, "publish", idem.KeyOf(strings.Clone), nothing)),
		testenv.ErrorOf(idem.Later(o.op, " ", idem.KeyOf(strings.Clone), nothing)),
		o.publish(t.Context(), strings.Repeat("x", idem.MaxResumableInput)),
	} {
		if text := fmt.Sprint(err); !strings.Contains(text, "Later: ") || strings.Contains(text, "Resum") || strings.Contains(text, "Wrap") {
			t.Errorf("got %q, want an error that names only Later", text)
		}
	}
}

// A claim that stores a call is revoked if its reply is lost. The revocation may arrive after the
// lease has expired.
func TestCallOfLaterSurvivesALateRevocationOfAnEarlierTry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		lost := &losesRelease{Driver: store}
		type stamped struct {
			ID  string
			Try int
		}
		var runs atomic.Int64
		later := func(d driver.Driver) (*idem.Operation, func(context.Context, stamped) error) {
			op := stores.Operation(t, "events", d, idem.AtLeastOnce, idem.WithMaxLease(time.Minute))
			publish, err := idem.Later(op, "publish", idem.KeyOf(func(e stamped) string { return e.ID }), func(context.Context, stamped) error {
				runs.Add(1)
				return errBrokerDown
			}, idem.WithoutFingerprint())
			testenv.Must(t, err)
			return op, publish
		}
		_, first := later(lost)
		wantError(t, first(t.Context(), stamped{"7", 1}), idem.ErrStore)
		time.Sleep(2 * time.Minute)

		op, second := later(store)
		testenv.Must(t, errors.Join(second(t.Context(), stamped{"7", 2}), op.Drain(t.Context())))
		_, _ = store.Release(t.Context(), lost.release)
		before := runs.Load()
		testenv.Must(t, op.Resume(resume.OneRound(t.Context())))
		if runs.Load() == before {
			t.Error("the second try has returned nil, but no call is waiting")
		}
	})
}

// losesRelease loses the reply to the first claims, and holds back the release that revokes them.
type losesRelease struct {
	driver.Driver

	release driver.ReleaseParams
}

func (l *losesRelease) Unwrap() driver.Driver { return l.Driver }

func (l *losesRelease) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := l.Driver.Claim(ctx, p)
	if len(p.Input) > 0 {
		return driver.ClaimResult{}, driver.ErrUnknown
	}
	return res, err
}

func (l *losesRelease) Release(_ context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	l.release = p
	return driver.ReleaseResult{}, nil
}

func TestProcessThatCannotReadCallsNeitherHidesThemNorIsDelayed(t *testing.T) {
	t.Parallel()
	type short struct{ ID string }
	type long struct{ ID, Currency string }
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		var backlog []long
		for i := range 400 {
			backlog = append(backlog, long{strconv.Itoa(i), "EUR"})
		}
		leaveWaiting(t, store, func(e long) string { return e.ID }, append(backlog, long{"readable", ""})...)
		time.Sleep(time.Minute)

		var sentByOld, sentByNew atomic.Int64
		var log testenv.Log
		old := stores.Operation(t, "events", store, idem.AtLeastOnce, idem.WithTypeName[short]("event"), idem.WithLogger(log.Logger()))
		_, err := idem.Later(old, "publish", idem.KeyOf(func(e short) string { return e.ID }), func(context.Context, short) error { sentByOld.Add(1); return nil }, idem.WithoutFingerprint())
		testenv.Must(t, err)
		ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
		defer stop()
		testenv.Must(t, old.Resume(ctx))

		op := stores.Operation(t, "events", store, idem.AtLeastOnce, idem.WithTypeName[long]("event"))
		_, err = idem.Later(op, "publish", idem.KeyOf(func(e long) string { return e.ID }), func(context.Context, long) error { sentByNew.Add(1); return nil }, idem.WithoutFingerprint())
		testenv.Must(t, errors.Join(err, op.ResumeOnce(t.Context())))
		if lines := len(log.Lines("not resumed")); sentByOld.Load() != 1 || sentByNew.Load() != 400 || lines != 400 {
			t.Errorf("the versions sent %d and %d calls, with %d warnings, want 1, 400 and 400", sentByOld.Load(), sentByNew.Load(), lines)
		}
	})
}

func TestResumeOnceRunsWhatIsDueAndReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t))
		o.failWith(errBrokerDown)
		testenv.Must(t, o.publish(t.Context(), "due"))
		time.Sleep(time.Minute)
		testenv.Must(t, o.publish(t.Context(), "pausing"))
		o.want(t)

		o.failWith(nil)
		testenv.Must(t, o.op.ResumeOnce(t.Context()))
		if len(o.sent) != 1 || o.sent[0] != "due" {
			t.Errorf("got the events %q, want only the one whose pause is over", o.sent)
		}

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		wantError(t, o.op.ResumeOnce(ended), idem.ErrStore)
		wantError(t, memoryOperation(t, idem.AtLeastOnce).ResumeOnce(t.Context()), idem.ErrConfig)
	})
}

func TestResumeOnceEndsAlthoughCallsBecomeDueAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		events := make([]string, 300)
		for i := range events {
			events[i] = strconv.Itoa(i)
		}
		leaveWaiting(t, store, strings.Clone, events...)
		time.Sleep(time.Minute)

		var runs atomic.Int64
		op := stores.Operation(t, "events", store, idem.AtLeastOnce, idem.WithTypeName[string]("event"))
		_, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
			runs.Add(1)
			time.Sleep(time.Minute) // all calls together take longer than any pause
			return errBrokerDown
		})
		testenv.Must(t, errors.Join(err, op.ResumeOnce(t.Context())))
		if runs.Load() != 300 {
			t.Errorf("got %d runs, want one for each of 300 calls", runs.Load())
		}
	})
}

func TestDrainStartsNoQueuedCallAfterHalfOfItsTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const calls = 1000
		store := stores.Memory(t)
		var runs [2]atomic.Int64
		var ops [2]*idem.Operation
		for i := range ops {
			ops[i] = stores.Operation(t, idem.Alias(fmt.Sprint("events", i)), store, idem.AtLeastOnce)
			publish, err := idem.Later(ops[i], "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
				runs[i].Add(1)
				time.Sleep(2 * time.Second)
				return nil
			})
			testenv.Must(t, err)
			for n := range calls {
				testenv.Must(t, publish(t.Context(), strconv.Itoa(n)))
			}
		}
		registry, err := idem.NewRegistry(ops[0], ops[1])
		testenv.Must(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		testenv.Must(t, registry.Drain(ctx))
		for i, op := range ops {
			if got := runs[i].Load(); got != 3*64 {
				t.Errorf("%s: %d calls have run, want those that began after 0, 2 and 4 s", op.Alias(), got)
			}
			testenv.Must(t, op.ResumeOnce(t.Context()))
			if got := runs[i].Load(); got != calls {
				t.Errorf("%s: with Resume, %d calls have run, want %d", op.Alias(), got, calls)
			}
		}
	})
}

func TestFailureOfLaterSaysIfNoResumeRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log testenv.Log
		o := newOutbox(t, stores.Memory(t), idem.WithLogger(log.Logger()))
		o.failWith(errBrokerDown)
		testenv.Must(t, o.publish(t.Context(), "alone"))
		o.want(t)
		time.Sleep(ratelog.SummaryPeriod)

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = o.op.Resume(ctx) }()
		synctest.Wait()
		testenv.Must(t, o.publish(t.Context(), "beside"))
		o.want(t)
		if hints := log.Lines("Resume is not running"); len(hints) != 1 || !strings.Contains(hints[0], "alone") || len(log.Lines("beside")) != 1 {
			t.Errorf("got the log %q, want the hint only for the first call", log.Lines())
		}
	})
}

func TestJobThatIsQueuedInTheSecondHalfOfADrainStarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		events := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce)
		var sent atomic.Int64
		publish, err := idem.Later(events, "publish", idem.KeyOf(time.Duration.String), func(_ context.Context, takes time.Duration) error {
			time.Sleep(takes)
			sent.Add(1)
			return nil
		}, idem.WithoutFingerprint())
		testenv.Must(t, errors.Join(err, publish(t.Context(), 8*time.Second)))

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		drained := make(chan error)
		go func() { drained <- events.Drain(ctx) }()
		time.Sleep(6 * time.Second)
		testenv.Must(t, errors.Join(publish(t.Context(), time.Second), events.Drain(t.Context()), <-drained))
		if sent.Load() != 2 {
			t.Errorf("%d events were sent, want 2", sent.Load())
		}
	})
}

func TestDrainReturnsIfItsDeadlineHasAlreadyPassed(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for range 100 { // Drain races with its own timer
		testenv.Must(t, op.Drain(ctx))
	}
}

func TestDrainThatIsCanceledEarlySkipsNoJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const jobs = 100 // more than can run at once
		op := memoryOperation(t, idem.AtLeastOnce)
		registry, err := idem.NewRegistry(op)
		testenv.Must(t, err)
		var sent atomic.Int64
		publish, err := idem.Later(op, "publish", intKey, func(context.Context, int) error {
			time.Sleep(time.Minute)
			sent.Add(1)
			return nil
		})
		testenv.Must(t, err)
		for i := range jobs {
			testenv.Must(t, publish(t.Context(), i))
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		time.AfterFunc(time.Second, cancel)
		wantError(t, registry.Drain(ctx), idem.ErrStore)
		testenv.Must(t, op.Drain(t.Context()))
		if sent.Load() != jobs {
			t.Errorf("%d jobs ran, want %d", sent.Load(), jobs)
		}
	})
}

func TestJobThatAnotherProcessGetsToFirstIsNotReportedAsFailed(t *testing.T) {
	t.Parallel()
	for _, otherTakes := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var log testenv.Log
			store := spy.New(t)
			other := stores.Operation(t, "events", store, idem.AtLeastOnce)
			_, err := idem.Later(other, "publish", keyIsInput, func(context.Context, string) error {
				time.Sleep(otherTakes)
				return idem.Permanent(errDeclined)
			})
			testenv.Must(t, err)
			store.ClaimHooks = []spy.Hook{nil, func(_ context.Context, claim func() error) error {
				go func() { _ = other.ResumeOnce(t.Context()) }()
				time.Sleep(time.Second)
				return claim()
			}}

			o := newOutbox(t, store, idem.WithLogger(log.Logger()))
			testenv.Must(t, o.publish(t.Context(), "13"))
			o.want(t)
			testenv.Must(t, other.Drain(t.Context()))
			log.WantLines(t, 0)
		})
	}
}
