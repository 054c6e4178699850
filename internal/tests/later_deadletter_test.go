package tests_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/weekend"
)

var errNoMailbox = idem.Permanent(errors.New("no such mailbox"))

func TestDeadLetterOutlastsAWeekendWithoutStoppingADailyJob(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		weekend.Store{Driver: store, Advance: time.Sleep}.Check(t)
	})
}

func hasJob(t *testing.T, op *idem.Operation, key string) bool {
	t.Helper()
	_, found, err := op.Inspect(t.Context(), key, idem.WithScope("publish"))
	testenv.Must(t, err)
	return found
}

func TestDeadLetterHoldsItsKeyForTheRetentionAndIsKeptAMonthUnlessOneWasChosen(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opts              []idem.OperationOption
		retain            time.Duration
		heldDays, forDays int
	}{
		"by default":             {nil, 0, 1, 31},
		"a short tombstone":      {[]idem.OperationOption{idem.WithTombstone(6 * day)}, 0, 7, 31},
		"a long tombstone":       {[]idem.OperationOption{idem.WithTombstone(39 * day)}, 0, 40, 40},
		"a chosen day":           {[]idem.OperationOption{idem.WithRetention(day)}, 0, 1, 1},
		"a month for failures":   {[]idem.OperationOption{idem.WithFailureRetention(31 * day)}, 0, 31, 31},
		"a month by the handler": {nil, 31 * day, 31, 31},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op, sweeps := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce, c.opts...), 0
				publish, err := idem.Later(op, "publish", keyIsInput, func(ctx context.Context, key string) error {
					if key == "swept" {
						sweeps++
					}
					if attempt, _ := idem.FromContext(ctx); c.retain > 0 {
						testenv.Must(t, attempt.Retain(c.retain))
					}
					return errNoMailbox
				})
				testenv.Must(t, err)
				testenv.Must(t, errors.Join(publish(t.Context(), "left alone"), publish(t.Context(), "swept")))

				time.Sleep(time.Hour)
				for today := 1; today <= c.forDays; today++ {
					time.Sleep(day)
					if today <= c.heldDays {
						testenv.Must(t, errors.Join(publish(t.Context(), "swept"), op.Drain(t.Context())))
					}
					if ranAgain, isKept := sweeps > 1, hasJob(t, op, "left alone"); ranAgain != (today >= c.heldDays) || isKept != (today < c.forDays) {
						t.Fatalf("after %d days, the job ran again: %v, and the other is kept: %v", today, ranAgain, isKept)
					}
				}
			})
		})
	}
}

func TestFullMemoryStoreKeepsDeadLettersInUpToHalfOfItsRecords(t *testing.T) {
	t.Parallel()
	store, err := idemmemory.New(idemmemory.WithMaxRecords(100))
	testenv.Must(t, err)
	o, runs := newOutbox(t, store), 0
	o.failWith(errNoMailbox)
	email := func(i int) {
		testenv.Must(t, idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { runs++; return nil }, idem.On(o.op)))
	}

	testenv.Must(t, errors.Join(o.publish(t.Context(), "first"), o.op.Drain(t.Context())))
	for i := range 300 {
		email(i)
	}
	if !hasJob(t, o.op, "first") {
		t.Error("other calls pushed out a dead letter")
	}

	for i := 300; i < 600; i++ {
		testenv.Must(t, errors.Join(o.publish(t.Context(), strconv.Itoa(i)), o.op.Drain(t.Context())))
		email(i)
		email(i - 10)
	}
	if runs != 600 {
		t.Errorf("got %d runs, want 600, without dead letters pushing out recent calls", runs)
	}
}

// Refusing the job would fail a call that already charged the card.
func TestJobThatANestedCallTakesOutOfItsTransactionRunsWithAWarning(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.Postgres)
	orders, cards := operationOn(t, store, idem.ExactlyOnce), stores.Operation(t, "cards", stores.Memory(t), idem.AtLeastOnce)
	unchanged := func(ctx context.Context) context.Context { return ctx }
	for name, c := range map[string]struct {
		pass     func(context.Context) context.Context
		jobStore driver.Driver
		warnings int
	}{
		"by mistake":       {unchanged, store, 1},
		"on purpose":       {driver.HideTransactions, store, 0},
		"on another store": {unchanged, stores.Memory(t), 0},
	} {
		var log testenv.Log
		o := newOutbox(t, c.jobStore, idem.WithLogger(log.Logger()))
		announce := func(ctx context.Context) (bool, error) { return true, o.publish(ctx, name) }
		testenv.Must(t, idem.Do(t.Context(), name, func(ctx context.Context) error {
			return idem.Do(c.pass(ctx), name, func(ctx context.Context) error { return testenv.ErrorOf(idem.Step(ctx, "announce", announce)) }, idem.On(cards))
		}, idem.On(orders)))

		o.want(t, name)
		if got := log.Lines("WARN", "HideTransactions"); len(got) != c.warnings {
			t.Errorf("%s: got the warnings %q, want %d", name, got, c.warnings)
		}
	}
}

func TestNestedCallMayEnqueueAJobOnceTheTransactionInItsContextHasEnded(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.Postgres)
	orders, cards := operationOn(t, store, idem.ExactlyOnce), stores.Operation(t, "cards", store, idem.AtLeastOnce)
	var log testenv.Log
	o := newOutbox(t, store, idem.WithLogger(log.Logger()))

	var charge func() error
	testenv.Must(t, idem.Do(t.Context(), "7", func(ctx context.Context) error {
		charge = func() error {
			return idem.Do(context.WithoutCancel(ctx), "7", func(ctx context.Context) error { return o.publish(ctx, "charged") }, idem.On(cards))
		}
		return o.publish(ctx, "ordered")
	}, idem.On(orders)))
	testenv.Must(t, charge())
	o.want(t, "charged", "ordered")
	if got := log.Lines("WARN", "HideTransactions"); len(got) > 0 {
		t.Errorf("got %q, want no warning", got)
	}
}
