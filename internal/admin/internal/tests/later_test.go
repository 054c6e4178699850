package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// outbox is a program with a function of Later, and its operator. No call runs again unless the
// operator makes it due.
type outbox struct {
	*admin.Store

	t       *testing.T
	driver  driver.Driver
	op      *idem.Operation
	publish func(context.Context, event) error
	send    func(context.Context) error
	sent    atomic.Int64
}

type event struct{ ID, Product string }

var (
	byAnn      = admin.Reason{Who: "ann", Why: "ticket 7"}
	errNoTopic = errors.New("the topic does not exist")
)

func newOutbox(t *testing.T, d driver.Driver, opts ...idem.OperationOption) *outbox {
	t.Helper()
	o := &outbox{Store: admin.New(d, func(context.Context, admin.Change) {}), t: t, driver: d}
	o.op = stores.Operation(t, "events", d, idem.AtLeastOnce, append(opts, idem.WithLeaseTTL(time.Hour))...)
	var err error
	o.publish, err = idem.Later(o.op, "publish", idem.KeyOf(func(e event) string { return e.ID }), func(ctx context.Context, e event) error {
		if err := o.send(ctx); err != nil || e.Product != "blue kettle" {
			return err
		}
		o.sent.Add(1)
		return nil
	}, idem.WithoutFingerprint())
	testenv.Must(t, err)
	return o
}

func keyOfEvent(id string) driver.Key {
	return admin.KeyOf(admin.Name{Operation: "events", Scopes: []string{"publish", identity.LaterScope}, Key: id})
}

// call stores a call, whose first run ends with err.
func (o *outbox) call(id string, err error) {
	o.t.Helper()
	o.send = func(context.Context) error { return err }
	testenv.Must(o.t, errors.Join(o.publish(o.t.Context(), event{id, "blue kettle"}), o.op.Drain(o.t.Context())))
}

// resume runs the calls that are due, which end with err.
func (o *outbox) resume(err error) {
	o.t.Helper()
	o.send = func(context.Context) error { return err }
	o.resumeAfterATick()
}

func (o *outbox) resumeAfterATick() {
	o.t.Helper()
	<-time.After(2 * o.driver.Capabilities().ClockPrecision)
	testenv.Must(o.t, o.op.ResumeOnce(o.t.Context()))
}

func (o *outbox) show(id string) admin.Record {
	o.t.Helper()
	r, err := o.Show(o.t.Context(), keyOfEvent(id))
	testenv.Must(o.t, err)
	return r
}

func (o *outbox) retry(id string) {
	o.t.Helper()
	testenv.Must(o.t, o.Retry(o.t.Context(), o.show(id), byAnn))
}

func (o *outbox) wantSent(n int64) {
	o.t.Helper()
	if got := o.sent.Load(); got != n {
		o.t.Errorf("%d events were sent, want %d", got, n)
	}
}

// lastFailure returns the stored bytes of the last failure of a call.
func (o *outbox) lastFailure(id string) string {
	o.t.Helper()
	res, err := engine.Inspect(o.t.Context(), o.driver, engine.LastFailureKey(keyOfEvent(id)))
	testenv.Must(o.t, err)
	return string(res.Record.Outcome)
}

func (o *outbox) wantNoLastFailure(id string) {
	o.t.Helper()
	if got := o.lastFailure(id); got != "" {
		o.t.Errorf("the store still has %q about %s", got, id)
	}
}

func TestWaitingCallShowsItsLastErrorItsNextTryAndItsInput(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutbox(t, allstores.Open(t, name))
		o.call("e", errors.New("the broker is down"))
		wantCall := func(attempt int, failure string, pause time.Duration) {
			t.Helper()
			r := o.show("e")
			c := r.Call
			if r.Attempt != attempt || c.LastError.Failure != failure || !strings.Contains(string(c.Input.Result), "blue kettle") {
				t.Errorf("got attempt %d, %+v and %+v, want attempt %d, %q and the input", r.Attempt, c.LastError, c.Input, attempt, failure)
			}
			if got := c.NextTry.Sub(c.FailedAt).Round(10 * time.Minute); got != pause {
				t.Errorf("the next try is %v after the failure, want %v", got, pause)
			}
		}
		wantCall(1, "the broker is down", 10*time.Minute)
		o.resume(nil) // postpones the call
		wantCall(1, "the broker is down", 10*time.Minute)

		o.retry("e")
		wantCall(1, "the broker is down", 0)
		o.resume(errNoTopic)
		wantCall(2, errNoTopic.Error(), 10*time.Minute)

		o.retry("e")
		o.resume(nil)
		o.wantSent(1)
		o.wantNoLastFailure("e")
	})
}

func TestPanicIsTheLastErrorOfACall(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	o.send = func(context.Context) error { panic("no broker") }
	testenv.Must(t, errors.Join(o.publish(t.Context(), event{ID: "e"}), o.op.Drain(t.Context())))
	if got := o.show("e").Call.LastError; got == nil || !strings.Contains(got.Failure, "no broker") {
		t.Errorf("got the last error %+v, want the panic", got)
	}
}

func TestNotesAreNotListed(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	o.call("e", errNoTopic)
	o.call(strings.Repeat("e", 300), errNoTopic)
	if page, err := o.List(t.Context(), admin.ListParams{}); err != nil || len(page.Records) != 2 {
		t.Errorf("got %+v and %v, want only the two calls", page.Records, err)
	}
}

func TestErrorAndInputAreProtectedLikeResults(t *testing.T) {
	t.Parallel()
	encrypt, err := aead.New(aead.Key{ID: "1", Secret: []byte(strings.Repeat("s", 32))})
	testenv.Must(t, err)
	o := newOutbox(t, stores.Memory(t), idem.WithTransforms(encrypt))
	o.call("waiting", errNoTopic)
	o.call("dead", idem.Permanent(errNoTopic))
	if stored := o.lastFailure("waiting") + o.lastFailure("dead"); strings.Contains(stored, "topic") || strings.Contains(stored, "kettle") {
		t.Errorf("the store has %q", stored)
	}
	if c := o.show("waiting").Call; !strings.Contains(c.LastError.Problem, "encrypted") || !strings.Contains(c.Input.Problem, "encrypted") {
		t.Errorf("got %+v and %+v, want both to be encrypted", c.LastError, c.Input)
	}
	o.retry("dead")
	o.resume(nil)
	o.wantSent(1)

	o = newOutbox(t, stores.Memory(t), idem.WithoutErrorText())
	o.call("waiting", errNoTopic)
	if stored := o.lastFailure("waiting"); stored == "" || strings.Contains(stored, "topic") {
		t.Errorf("with WithoutErrorText, the store has %q", stored)
	}
}

func TestRetryAllMakesTheWaitingCallsOfOneFunctionDue(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutbox(t, allstores.Open(t, name))
		for i := range 10 {
			o.call(strconv.Itoa(i), errNoTopic)
		}
		o.call("dead", idem.Permanent(errNoTopic))
		o.resume(nil)

		for _, c := range []struct {
			operation, function string
			want                int
		}{{"events", "other", 0}, {"other", "publish", 0}, {"events", "publish", 10}} {
			if n, err := o.RetryAll(t.Context(), c.operation, c.function, byAnn); err != nil || n != c.want {
				t.Errorf("%+v: got %d and %v", c, n, err)
			}
			o.resume(nil)
			o.wantSent(int64(c.want))
		}
	})
}

func TestKeptDeadLetterIsSentAgainWithoutItsFinishedSteps(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutbox(t, allstores.Open(t, name), idem.WithTombstone(time.Hour))
		charges, failure := 0, idem.Permanent(errNoTopic)
		o.send = func(ctx context.Context) error {
			_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { charges++; return 0, nil })
			testenv.Must(t, err)
			_, err = idem.Step(ctx, "send", func(context.Context) (int, error) { return 0, failure })
			return err
		}
		testenv.Must(t, errors.Join(o.publish(t.Context(), event{"e", "blue kettle"}), o.op.Drain(t.Context())))

		for _, next := range []error{failure, nil} {
			if r := o.show("e"); r.Status != admin.Failed || !r.Unsent() || !strings.Contains(string(r.Call.Input.Result), "blue kettle") {
				t.Fatalf("got %+v, want a dead letter with its input", r)
			}
			o.retry("e")
			failure = next
			o.resumeAfterATick()
		}
		o.wantSent(1)
		o.wantNoLastFailure("e")
		if charges != 1 {
			t.Errorf("the first step has run %d times, want once", charges)
		}
	})
}

func TestOnlyAnUnsentCallCanBeRetried(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	o.call("sent", nil)

	// Earlier releases stored dead letters without their input.
	o.call("dead", idem.Permanent(errNoTopic))
	note, err := engine.Inspect(t.Context(), o.driver, engine.LastFailureKey(keyOfEvent("dead")))
	testenv.Must(t, err)
	resolver, _ := driver.As[driver.Resolver](o.driver)
	_, err = resolver.Resolve(t.Context(), driver.ResolveParams{
		Key: note.Record.Key, Fence: note.Record.Fence, Action: driver.ResolveForget, Format: engine.RecordFormat,
	})
	testenv.Must(t, err)
	o.wantNoLastFailure("dead")

	for _, id := range []string{"sent", "dead"} {
		if err := o.Retry(t.Context(), o.show(id), byAnn); !errors.Is(err, admin.ErrNotUnsent) {
			t.Errorf("%s: got %v, want ErrNotUnsent", id, err)
		}
	}
}

// refusing refuses the claims that its function selects.
type refusing struct {
	driver.Driver

	refuses func(driver.ClaimParams) bool
}

func (r *refusing) Unwrap() driver.Driver { return r.Driver }

func (r *refusing) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if r.refuses != nil && r.refuses(p) {
		return driver.ClaimResult{}, driver.ErrBusy
	}
	return r.Driver.Claim(ctx, p)
}

func TestDeadLetterIsNotLostIfTheStoreFailsHalfWay(t *testing.T) {
	t.Parallel()
	d := &refusing{Driver: stores.Memory(t), refuses: func(p driver.ClaimParams) bool { return p.Key != keyOfEvent("e") }}
	o := newOutbox(t, d)
	o.call("e", idem.Permanent(errNoTopic))
	if got := o.show("e").Status; got != admin.Waiting {
		t.Fatalf("the call is %s although its input was not kept, want waiting", got)
	}

	d.refuses = nil
	o.retry("e")
	o.resume(idem.Permanent(errNoTopic))
	d.refuses = func(driver.ClaimParams) bool { return true }
	if err := o.Retry(t.Context(), o.show("e"), byAnn); !errors.Is(err, driver.ErrBusy) {
		t.Fatalf("got %v, want ErrBusy", err)
	}

	d.refuses = nil
	o.retry("e")
	o.resume(nil)
	o.wantSent(1)
}

// releaseless stands for an operator's process that crashes between a claim and its release.
type releaseless struct{ driver.Driver }

func (r releaseless) Unwrap() driver.Driver { return r.Driver }

func (releaseless) Release(context.Context, driver.ReleaseParams) (driver.ReleaseResult, error) {
	return driver.ReleaseResult{}, driver.ErrUnknown
}

func TestOperatorCanRepeatARetryThatStoppedAfterItsClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t))
		o.call("e", idem.Permanent(errNoTopic))
		crashing := admin.New(releaseless{o.driver}, func(context.Context, admin.Change) {})
		if err := crashing.Retry(t.Context(), o.show("e"), byAnn); !errors.Is(err, driver.ErrUnknown) {
			t.Fatalf("got %v, want ErrUnknown", err)
		}
		if r := o.show("e"); r.Status != admin.Running || r.Owner != "idem.Retry" {
			t.Errorf("the job is %s and belongs to %q, want running and idem.Retry", r.Status, r.Owner)
		}

		time.Sleep(time.Minute)
		if r := o.show("e"); r.Status != admin.Waiting || !r.OnlyCopy() || r.Call.Input == nil {
			t.Errorf("after the retry's lease, got %+v, want a waiting job with its input", r)
		}
		o.retry("e")
		o.resume(nil)
		o.wantSent(1)
	})
}

func TestForgettingOrEndingACallErasesItsErrorAndInput(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	ctx, scope := t.Context(), idem.WithScope("publish")
	for name, end := range map[string]func(id string) error{
		"Forget":         func(id string) error { return o.op.Forget(ctx, id, scope) },
		"forget command": func(id string) error { return o.Forget(ctx, o.show(id), byAnn) },
		"resolve command": func(id string) error {
			return o.Correct(ctx, o.show(id), admin.FoundFailure("given up"), byAnn)
		},
		"Correct": func(id string) error {
			seen, _, err := o.op.Inspect(ctx, id, scope)
			return errors.Join(err, o.op.Correct(ctx, id, idem.Succeeded(nil), scope, idem.IfUnchanged(seen)))
		},
	} {
		for i, failure := range []error{errNoTopic, idem.Permanent(errNoTopic)} {
			id := fmt.Sprint(name, i)
			o.call(id, failure)
			testenv.Must(t, end(id))
			o.wantNoLastFailure(id)
		}
	}
}

func TestDeadLetterIsKeptForItsRetentionAndAnErrorForWeeks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const week = 7 * 24 * time.Hour
		o := newOutbox(t, stores.Memory(t), idem.WithRetention(time.Minute), idem.WithFailureRetention(week))
		o.call("waiting", errNoTopic)
		o.call("dead", idem.Permanent(errNoTopic))
		o.call("expires", idem.Permanent(errNoTopic))

		time.Sleep(week - time.Second)
		if c := o.show("waiting").Call; c.LastError == nil || !c.Overdue() {
			t.Errorf("got %+v, want an overdue call with its error", c)
		}
		o.retry("dead")
		o.resume(nil)
		o.wantSent(2)

		time.Sleep(2 * time.Hour)
		o.wantNoLastFailure("expires")
	})
}

func TestJobWithAnUnknownOutcomeShowsItsInputAndIsTheOnlyCopy(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutbox(t, allstores.Open(t, name))
		o.send = func(ctx context.Context) error {
			engine.FromContext(ctx).RefuseStep() // as a step does whose record may have expired
			return errNoTopic
		}
		testenv.Must(t, errors.Join(o.publish(t.Context(), event{"e", "blue kettle"}), o.op.Drain(t.Context())))

		r := o.show("e")
		if r.Status != admin.Unknown || r.Call.Input == nil || !strings.Contains(string(r.Call.Input.Result), "blue kettle") {
			t.Fatalf("got %+v with %+v, want an unknown outcome with its input", r, r.Call)
		}
		if !r.OnlyCopy() || !strings.Contains(r.EndWarning(), "only copy") {
			t.Errorf("got the warning %q, want one about the only copy", r.EndWarning())
		}

		testenv.Must(t, o.op.Resolve(t.Context(), "e", idem.NotRun(), idem.WithScope("publish")))
		o.resume(nil)
		o.wantSent(1)
	})
}
