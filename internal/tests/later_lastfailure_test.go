package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// storesText reports whether an outcome in the store contains the text.
func storesText(t *testing.T, store driver.Lister, text string) bool {
	t.Helper()
	res, err := store.List(t.Context(), driver.ListParams{Limit: 100})
	testenv.Must(t, err)
	for i := range res.Records {
		if strings.Contains(string(res.Records[i].Outcome), text) {
			return true
		}
	}
	return false
}

func TestFrozenRunOfLaterLeavesNothingAboutACallThatHasEnded(t *testing.T) {
	t.Parallel()
	const address = "ann@example.com"
	errMailbox := errors.New("no mailbox for " + address)
	scope := idem.WithScope("mail")
	endings := map[string]func(context.Context, *idem.Operation) error{
		"forgotten":      func(ctx context.Context, op *idem.Operation) error { return op.Forget(ctx, "k", scope) },
		"run by another": func(ctx context.Context, op *idem.Operation) error { return op.ResumeOnce(ctx) },
		"ended by hand": func(ctx context.Context, op *idem.Operation) error {
			return op.Resolve(ctx, "k", idem.Failed(errDeclined), scope)
		},
	}
	for name, end := range endings {
		for note, failure := range map[string]error{"error": errMailbox, "input": idem.Permanent(errMailbox)} {
			t.Run(name+"/"+note, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					store, wake := spy.New(t), make(chan struct{})
					later := func(fn func(context.Context, string) error) (*idem.Operation, func(context.Context, string) error) {
						op := stores.Operation(t, "events", store, idem.AtLeastOnce)
						mail, err := idem.Later(op, "mail", func(string) (string, error) { return "k", nil }, fn)
						testenv.Must(t, err)
						return op, mail
					}
					frozen, mail := later(func(context.Context, string) error { <-wake; return failure })
					other, _ := later(func(context.Context, string) error { return nil })
					store.Set(&store.RenewHook, spy.Fails)
					testenv.Must(t, mail(t.Context(), address))

					time.Sleep(time.Hour)
					testenv.Must(t, end(t.Context(), other))
					close(wake)
					testenv.Must(t, frozen.Drain(t.Context()))
					if storesText(t, store, address) {
						t.Error("the store has the address again")
					}
				})
			})
		}
	}
}

func TestInputOfADeadLetterLastsAsLongAsItsFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const event = "the text of the event"
		store := spy.New(t)
		store.Set(&store.CompleteHook, func(_ context.Context, do func() error) error {
			time.Sleep(2 * time.Second)
			return do()
		})
		o := newOutbox(t, store, idem.WithFailureRetention(time.Hour))
		o.failWith(idem.Permanent(errDeclined))
		testenv.Must(t, o.publish(t.Context(), event))
		o.want(t)

		time.Sleep(time.Hour - time.Second)
		if failure, input := storesText(t, store, errDeclined.Error()), storesText(t, store, event); !failure || !input {
			t.Errorf("the store has the failure: %v, and the input: %v; want both", failure, input)
		}
	})
}

func TestForgetInAnotherProcessErasesAJobButNeverTwoRecords(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	o := newOutbox(t, store)
	o.failWith(errBrokerDown)
	testenv.Must(t, o.publish(t.Context(), "13"))
	o.want(t)

	eraser, scope := stores.Operation(t, "events", store, idem.AtLeastOnce), idem.WithScope("publish")
	testenv.Must(t, idem.Do(t.Context(), "13", func(context.Context) error { return nil }, idem.On(eraser), scope))
	record, _, err := eraser.Inspect(t.Context(), "13", scope)
	testenv.Must(t, err)

	for i, step := range []struct {
		opts     []idem.KeyOption
		jobWaits bool
	}{
		{[]idem.KeyOption{scope}, true},                           // deletes the other record
		{[]idem.KeyOption{scope, idem.IfUnchanged(record)}, true}, // is about that record too
		{[]idem.KeyOption{scope}, false},
	} {
		testenv.Must(t, eraser.Forget(t.Context(), "13", step.opts...))
		_, waits, err := o.op.Inspect(t.Context(), "13", scope)
		if err != nil || waits != step.jobWaits || storesText(t, store, errBrokerDown.Error()) != step.jobWaits {
			t.Errorf("after Forget %d: got a job: %v, and %v; want the job and its error: %v", i+1, waits, err, step.jobWaits)
		}
	}
}

func TestJobThatFailsWithTheErrorOfANestedCallKeepsThatError(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	o := newOutbox(t, store)
	o.failWith(&idem.Error{Reason: idem.ErrInProgress, Key: "refund-7"})
	testenv.Must(t, o.publish(t.Context(), "13"))
	o.want(t)
	if !storesText(t, store, "refund-7") {
		t.Error("the store lacks the job's last error")
	}
}

func TestSettlingAJobErasesItsLastError(t *testing.T) {
	t.Parallel()
	declined := idem.Failed(errDeclined)
	for name, settle := range map[string]func(*testing.T, *idem.Operation){
		"by its full scope": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			testenv.Must(t, op.Resolve(t.Context(), "13", declined, idem.WithScope("publish"), idem.WithScope(identity.LaterScope)))
		},
		"from a listing": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			wantResolved(t, onlyUnknown(t, op), declined, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := stores.Memory(t)
			op := operationOn(t, store, idem.AtLeastOnce)
			publish, err := idem.Later(op, "publish", keyIsInput, func(ctx context.Context, _ string) error {
				engine.FromContext(ctx).RefuseStep()
				return errBrokerDown
			})
			testenv.Must(t, err)
			testenv.Must(t, errors.Join(publish(t.Context(), "13"), op.Drain(t.Context())))

			before := storesText(t, store, errBrokerDown.Error())
			settle(t, operationOn(t, store, idem.AtLeastOnce))
			if after := storesText(t, store, errBrokerDown.Error()); !before || after {
				t.Errorf("the store has the error before: %v, and afterward: %v; want only before", before, after)
			}
		})
	}
}

func TestJobThatSucceedsErasesTheErrorOfRestoringItsValues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		first := newOutbox(t, store, idem.WithResumeValues(
			func(context.Context) map[string]string { return map[string]string{"tenant": "north"} },
			func(ctx context.Context, _ map[string]string) (context.Context, error) { return ctx, errBrokerDown }))
		testenv.Must(t, first.publish(t.Context(), "13"))
		first.want(t)
		before := storesText(t, store, errBrokerDown.Error())

		second := newOutbox(t, store, savesTenant)
		resumeFor(t, second.op, time.Minute)
		second.want(t, "13")
		if after := storesText(t, store, errBrokerDown.Error()); !before || after {
			t.Errorf("the store has the error before: %v, and afterward: %v; want only before", before, after)
		}
	})
}
