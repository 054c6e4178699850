package tests_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// outbox publishes events with Later.
type outbox struct {
	op      *idem.Operation
	publish func(context.Context, string) error

	mu      sync.Mutex
	failure error // of each run
	sent    []string
	keys    map[string]bool // the downstream keys of all runs
}

func newOutbox(t *testing.T, store driver.Driver, opts ...idem.OperationOption) *outbox {
	t.Helper()
	o := &outbox{op: stores.Operation(t, "events", store, idem.AtLeastOnce, opts...), keys: map[string]bool{}}
	var err error
	o.publish, err = idem.Later(o.op, "publish", idem.KeyOf(func(event string) string { return event }), func(ctx context.Context, event string) error {
		run, _ := idem.FromContext(ctx)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.keys[run.StepKey("publish")] = true
		if o.failure == nil {
			o.sent = append(o.sent, event)
		}
		return o.failure
	})
	testenv.Must(t, err)
	return o
}

func (o *outbox) failWith(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failure = err
}

// want waits for the calls that have been started.
func (o *outbox) want(t *testing.T, events ...string) {
	t.Helper()
	testenv.Must(t, o.op.Drain(t.Context()))
	o.mu.Lock()
	defer o.mu.Unlock()
	if got := slices.Sorted(slices.Values(o.sent)); !slices.Equal(got, events) {
		t.Errorf("got the events %q, want %q", got, events)
	}
}

func (o *outbox) resumeOnce(t *testing.T) {
	t.Helper()
	testenv.Must(t, o.op.Resume(resume.OneRound(t.Context())))
}

func TestLaterRunsOnlyWhatWasCommitted(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.Open(t, name)
		o, orders := newOutbox(t, store), operationOn(t, store, idem.ExactlyOnce)
		book := func(ctx context.Context, key string, then func(context.Context) error) error {
			return idem.Do(ctx, key, func(ctx context.Context) error { return errors.Join(o.publish(ctx, key), then(ctx)) }, idem.On(orders))
		}

		_ = book(t.Context(), "rolled back", failWith(errDeclined))
		for range 2 {
			testenv.Must(t, book(t.Context(), "committed", func(ctx context.Context) error {
				_ = book(ctx, "failed inside", failWith(errDeclined))
				o.want(t)
				return errors.Join(book(ctx, "nested", nothing), o.publish(ctx, "committed"))
			}))
		}
		o.want(t, "committed", "nested")

		testenv.Must(t, book(t.Context(), "again", func(ctx context.Context) error { return o.publish(ctx, "committed") }))
		o.resumeOnce(t)
		o.want(t, "again", "committed", "nested")
	})
}

func TestLaterSendsNothingAfterASavepointThatItCannotSee(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.Open(t, name)
		o, orders := newOutbox(t, store), operationOn(t, store, idem.ExactlyOnce)
		testenv.Must(t, idem.Do(t.Context(), "first", func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			tx.MustExec("SAVEPOINT unit")
			defer tx.MustExec("ROLLBACK TO SAVEPOINT unit")
			return o.publish(ctx, "event")
		}, idem.On(orders)))
		o.want(t)
		o.resumeOnce(t)
		o.want(t)

		testenv.Must(t, idem.Do(t.Context(), "second", func(ctx context.Context) error { return o.publish(ctx, "event") }, idem.On(orders)))
		o.want(t, "event")
	})
}

func TestResumeStartsACallOfTheProgramsOwnTransaction(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store, db := allstores.SQL(t, name)
		o := newOutbox(t, store)
		for _, event := range []string{"committed", "rolled back"} {
			tx := db.MustBegin()
			testenv.Must(t, o.publish(store.(*idemsql.Store).Join(t.Context(), tx), event))
			if event == "committed" {
				testenv.Must(t, tx.Commit())
			}
			_ = tx.Rollback()
		}

		o.want(t)
		o.resumeOnce(t)
		o.want(t, "committed")
	})
}

func TestLaterWorksWithoutATransaction(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutbox(t, allstores.Open(t, name))
		o.failWith(spy.ErrCut)
		testenv.Must(t, o.publish(t.Context(), "event"))
		o.want(t)
		if record, _, err := o.op.Inspect(t.Context(), "event", idem.WithScope("publish")); record.Attempt != 1 || record.Recorded {
			t.Errorf("got %+v, %v, want a record without an outcome after one run", record, err)
		}

		o.failWith(nil)
		o.resumeOnce(t)
		testenv.Must(t, o.publish(t.Context(), "event"))
		o.want(t, "event")
	})
}

func TestLaterRefusesTheTransactionOfAnotherStore(t *testing.T) {
	t.Parallel()
	orders := operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
	for _, other := range []testenv.Name{stores.InMemory, testenv.SQLite} {
		o := newOutbox(t, allstores.Open(t, other))
		wantError(t, idem.Do(t.Context(), "k", func(ctx context.Context) error { return o.publish(ctx, "event") }, idem.On(orders)), idem.ErrConfig)
		o.resumeOnce(t)
		o.want(t)
	}
}

func TestLaterOutlastsAnOutageOfThreeDays(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it simulates days")
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t))
		o.failWith(errors.New("an error that nobody has classified"))
		testenv.Must(t, o.publish(t.Context(), "event"))
		resumeFor(t, o.op, 72*time.Hour)

		o.failWith(nil)
		resumeFor(t, o.op, 11*time.Minute)
		o.want(t, "event")
		if len(o.keys) != 1 {
			t.Errorf("the runs passed on %d different keys, want 1", len(o.keys))
		}
	})
}

func TestDeclaredFailureEndsACallOfLaterAndIsReported(t *testing.T) {
	t.Parallel()
	var reported []error
	o := newOutbox(t, stores.Memory(t), idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeDeadLetter {
			reported = append(reported, n.Err)
		}
	}}))
	o.failWith(idem.Permanent(errDeclined))
	testenv.Must(t, o.publish(t.Context(), "event"))
	o.want(t)

	o.failWith(nil)
	o.resumeOnce(t)
	o.want(t)
	if len(reported) != 1 || !errors.Is(reported[0], errDeclined) {
		t.Errorf("got the dead letters %v, want the failure", reported)
	}
}

func TestResumeTakesTheCallsThatAProcessCannotStart(t *testing.T) {
	t.Parallel()
	const calls = 5000
	o := newOutbox(t, stores.Memory(t))
	var want []string
	o.mu.Lock() // no call can end
	for i := range calls {
		want = append(want, fmt.Sprintf("%04d", i))
		testenv.Must(t, o.publish(t.Context(), want[i]))
	}
	o.mu.Unlock()

	testenv.Must(t, o.op.Drain(t.Context()))
	o.resumeOnce(t)
	o.want(t, want...)
}

func TestLaterRefusesWhatItCannotStore(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	wantError(t, o.publish(t.Context(), " "), idem.ErrInvalidKey)
	wantError(t, o.publish(t.Context(), strings.Repeat("x", idem.MaxResumableInput)), idem.ErrConfig)

	_, err := idem.Later(memoryOperation(t, idem.AtMostOnce, neverRan, reconcileAtOnce), "publish", cartID, func(context.Context, cart) error { return nil }, idem.WithoutFingerprint())
	wantError(t, err, idem.ErrConfig)
}

func TestFirstRunOfLaterHasOnlyTheSavedValues(t *testing.T) {
	t.Parallel()
	type otherKey struct{}
	op, seen := memoryOperation(t, idem.AtLeastOnce), ""
	publish, err := idem.Later(op, "publish", cartID, func(ctx context.Context, _ cart) error {
		seen = fmt.Sprint(ctx.Value(tenantKey{}), " ", ctx.Value(otherKey{}))
		return nil
	}, savesTenant, idem.WithoutFingerprint())
	testenv.Must(t, err)

	testenv.Must(t, publish(context.WithValue(ofTenant(t.Context(), "north"), otherKey{}, "other"), firstCart))
	testenv.Must(t, op.Drain(t.Context()))
	if seen != "north <nil>" {
		t.Errorf("the function saw %q, want only the tenant", seen)
	}
}
