package tests_test

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var (
	errBrokerDown = errors.New("the broker is down")
	errLong       = idem.Permanent(errors.New(strings.Repeat("too long for a listing ", 50)))
)

func encrypted(t *testing.T) idem.OperationOption {
	t.Helper()
	ring, err := aead.New(aead.Key{ID: "1", Secret: []byte(strings.Repeat("7", 32))})
	testenv.Must(t, err)
	return idem.WithTransforms(ring)
}

func deadLettersOf(t *testing.T, s *admin.Store) admin.FailedCalls {
	t.Helper()
	letters, err := s.DeadLetters(t.Context(), "events", "publish")
	testenv.Must(t, err)
	return letters
}

// wantDeadLetters compares each dead letter's error, and why it's skipped, by key.
func wantDeadLetters(t *testing.T, s *admin.Store, want map[string][2]string) {
	t.Helper()
	got := map[string][2]string{}
	letters := deadLettersOf(t, s)
	for i := range letters {
		got[letters[i].Key] = [2]string{letters[i].Error, letters[i].Skip}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got the dead letters %q, want %q", got, want)
	}
}

func TestDeadLettersAreAHandlersJobsThatEndedWithoutSuccess(t *testing.T) {
	t.Parallel()
	const noInput = "its input was not kept"
	d := stores.Memory(t)
	o := newOutbox(t, d)
	for id, err := range map[string]error{
		"final": errDeclined, "wordy": errLong, "sent": nil, "reopened": nil, "waiting": errBrokerDown, "ended": errBrokerDown,
	} {
		o.call(id, err)
	}
	testenv.Must(t, o.Correct(t.Context(), o.show("reopened"), admin.FoundNotRun(), why))
	testenv.Must(t, o.Resolve(t.Context(), o.show("ended"), admin.FoundFailure("obsolete"), why))
	claimKey(t, d, engine.LastFailureKey(keyOfEvent("ended")), rerunnable) // a run crashed while it saved an error

	wantDeadLetters(t, admin.New(&staged{fullStore: d}, ignore), map[string][2]string{
		"final": {errDeclined.Error()}, "wordy": {errLong.Error()}, "reopened": {"(no message)", noInput}, "ended": {"obsolete", noInput},
	})
}

func TestDeadLettersLeaveOutOtherHandlersAndJobsThatNeverRan(t *testing.T) {
	t.Parallel()
	failure := outcome.FailureFromOperator("no topic")
	s := admin.New(holding(t,
		driver.Record{Key: keyIn("events", "k", "email", "idem.Later"), State: driver.StateCompleted, Outcome: failure},
		driver.Record{Key: keyIn("orders", "k", "publish", "idem.Later"), State: driver.StateCompleted, Outcome: failure},
		driver.Record{Key: keyOfEvent("k"), State: driver.StateReleased},
	), ignore)
	wantDeadLetters(t, s, nil)

	for _, name := range [][2]string{{"events", ""}, {"", "publish"}} {
		if _, err := s.DeadLetters(t.Context(), name[0], name[1]); !errors.Is(err, admin.ErrNotUnsent) {
			t.Errorf("%q: got %v, want a refusal to mix several handlers", name, err)
		}
	}
}

func TestEncryptedDeadLetterIsToldFromAJobThatSucceededAfterAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t), encrypted(t))
		o.call("dead", errDeclined)
		o.call("sent", errBrokerDown)
		o.retry("sent")
		finishAs(t, o.driver, claimKey(t, o.driver, keyOfEvent("sent"), rerunnable), storedOutcome(t, o.driver, keyOfEvent("dead")))
		wantDeadLetters(t, o.Store, map[string][2]string{"dead": {"(encrypted or compressed)"}})
	})
}

func TestLongErrorIsNotReplacedByALaterOutcome(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	o := newOutbox(t, d)
	o.call("e", errLong)
	s := admin.New(&staged{fullStore: d, before: beforeThe[driver.InspectParams](1, func() {
		if err := o.Correct(t.Context(), o.show("e"), admin.FoundFailure("obsolete"), why); err != nil {
			t.Error(err)
		}
	})}, ignore)
	wantDeadLetters(t, s, map[string][2]string{"e": {"(too long to list)"}})
}

func TestDeadLettersAreGroupedAndFoundByTheirErrorAsStoredOrShown(t *testing.T) {
	t.Parallel()
	letters := admin.FailedCalls{{Error: "declined"}, {Error: "no\ttopic"}, {Error: "no\ttopic"}}
	if groups, _ := letters.Preview().ByError(3); len(groups) != 2 || groups[0].Calls != 2 || groups[1].Oldest.Error != "declined" {
		t.Errorf("got %v, want two groups, the larger one first", groups)
	}
	for _, text := range []string{"o\tt", `o\tt`} {
		if got := len(letters.Select(admin.Selection{Containing: text})); got != 2 {
			t.Errorf("%q: got %d dead letters, want 2", text, got)
		}
	}
}

func TestBulkRetryLeavesOutWhatChangedOrAgedSinceItWasListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t), idem.WithRetention(72*time.Hour))
		o.call("old", errDeclined)
		o.call("waiting", errBrokerDown)
		time.Sleep(20 * time.Hour)
		for _, id := range []string{"young", "corrected", "erased"} {
			o.call(id, errDeclined)
		}
		var audited []string
		s := admin.New(o.driver, func(_ context.Context, c admin.Change) { audited = append(audited, c.Action) })
		letters := deadLettersOf(t, s)

		time.Sleep(4 * time.Hour)
		testenv.Must(t, o.Correct(t.Context(), o.show("corrected"), admin.FoundFailure("obsolete"), why))
		testenv.Must(t, engine.DeleteLastFailure(t.Context(), o.driver, keyOfEvent("erased")))
		if n, err := s.RetryDeadLetters(t.Context(), letters, why); n != 1 || err != nil {
			t.Errorf("got %d and %v, want 1 retry", n, err)
		}
		if got := keysOf(listed(t, o.driver, admin.ListParams{Status: admin.Waiting}).Records); !slices.Equal(got, []string{"waiting", "young"}) {
			t.Errorf("the jobs %q are waiting, want only the young one to join the other", got)
		}
		if want := []string{"retry dead letters (1 of 4)"}; !slices.Equal(audited, want) {
			t.Errorf("the audit log has %q, want %q", audited, want)
		}
		if old, waiting := o.show("old").RetryWarning(), o.show("waiting").RetryWarning(); old == "" || waiting != "" {
			t.Errorf("got the warnings %q and %q, want one only for the dead letter", old, waiting)
		}
	})
}

func TestDeadLettersAreListedOldestFirstAndSkippedAfterADay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t), idem.WithRetention(72*time.Hour))
		want := strings.Split("zyxwvutsrq", "")
		for _, id := range want {
			o.call(id, errDeclined)
			time.Sleep(3 * time.Hour)
		}
		letters := deadLettersOf(t, o.Store)
		if !slices.EqualFunc(letters, want, func(d admin.FailedCall, id string) bool { return d.Key == id }) || len(letters.Skipped()) != 3 {
			t.Errorf("got %+v, want %q with the first 3 skipped", letters, want)
		}
	})
}

func TestDeadLetterIsRequeuedInOneWriteIfTheStoreCan(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		applied   bool
		err, want error
	}{{true, nil, nil}, {false, nil, admin.ErrChanged}, {false, errCut, errCut}} {
		d := stores.Memory(t)
		o := newOutbox(t, d)
		o.call("e", errDeclined)
		requeue := func(context.Context, driver.ResolveParams, []byte) (bool, error) { return c.applied, c.err }
		err := admin.New(&staged{fullStore: d, Holder: traits.NewHolder(traits.Traits{Requeue: requeue})}, ignore).Retry(t.Context(), o.show("e"), why)
		if got := o.show("e").Status; !errors.Is(err, c.want) || got != admin.Failed {
			t.Errorf("got %v and the status %s, want %v and no other write", err, got, c.want)
		}
	}
}

func TestBulkRetryNeedsAReason(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	o := newOutbox(t, d)
	o.call("e", errDeclined)
	letters := deadLettersOf(t, o.Store)

	testenv.WantMessage(t, testenv.ErrorOf(o.RetryDeadLetters(t.Context(), letters, admin.Reason{Who: "ann"})), "a reason")
	if got := o.show("e").Status; got != admin.Failed {
		t.Errorf("the job is %s, want it unchanged", got)
	}
}

func TestBulkRetrySendsManyRequestsAtOnceOnlyIfTheStoreBatchesThem(t *testing.T) {
	t.Parallel()
	const jobs = 10
	for batches, want := range map[bool]int{false: 4, true: jobs} {
		synctest.Test(t, func(t *testing.T) {
			var (
				mu                sync.Mutex
				requestsByTime    = map[time.Time]int{}
				wasWarnedOfACrowd bool
			)
			d := &staged{fullStore: stores.Memory(t), Holder: traits.NewHolder(traits.Traits{
				BatchesRetries: func() bool { return batches }, ExpectCrowd: func() { wasWarnedOfACrowd = true },
			})}
			o := newOutbox(t, d.fullStore)
			for i := range jobs {
				o.call(strconv.Itoa(i), errBrokerDown)
			}
			d.before = func(_ context.Context, params any) error {
				if _, ok := params.(driver.ResolveParams); ok {
					mu.Lock()
					requestsByTime[time.Now()]++
					mu.Unlock()
					time.Sleep(time.Millisecond)
				}
				return nil
			}

			testenv.Must(t, testenv.ErrorOf(admin.New(d, ignore).RetryAll(t.Context(), "events", "publish", why)))
			if got := slices.Max(slices.Collect(maps.Values(requestsByTime))); got != want || wasWarnedOfACrowd != batches {
				t.Errorf("batches: %t: got %d requests at once and a warning: %t, want %d", batches, got, wasWarnedOfACrowd, want)
			}
		})
	}
}

func TestRetryAllSkipsJobsThatAnOperatorMadeDueEvenBeyondAPage(t *testing.T) {
	t.Parallel()
	const jobs = 510
	for _, apart := range []time.Duration{time.Millisecond, 0} {
		synctest.Test(t, func(t *testing.T) {
			d := &staged{fullStore: stores.Memory(t)}
			o := newOutbox(t, d.fullStore)
			for i := range jobs {
				testenv.Must(t, testenv.ErrorOf(engine.Reschedule(t.Context(), o.driver, keyOfEvent(strconv.Itoa(i)), []byte("input"))))
				o.retry(strconv.Itoa(i))
				time.Sleep(apart)
			}
			testenv.Must(t, testenv.ErrorOf(engine.Reschedule(t.Context(), o.driver, keyIn("events", "k", "email", "idem.Later"), []byte("input"))))
			d.before = beforeThe[driver.UnfinishedParams](3, func() { t.Fatal("read a third page of due jobs") })

			// Jobs with the same due time can't be paged through, so the rest are made due again.
			want := map[bool]int{true: jobs - 500}[apart == 0]
			if n, err := admin.New(d, ignore).RetryAll(t.Context(), "events", "publish", why); n != want || err != nil {
				t.Errorf("%v apart: got %d and %v, want %d", apart, n, err, want)
			}
		})
	}
}

func TestRetryThatStoppedHalfwayOnlyNeedsToStoreTheInput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := stores.Memory(t)
		o := newOutbox(t, d)
		o.call("e", errDeclined)
		retryWithout := func(failing any) error {
			return admin.New(&staged{fullStore: d, before: func(_ context.Context, params any) error {
				if reflect.TypeOf(params) == reflect.TypeOf(failing) {
					return errCut
				}
				return nil
			}}, ignore).Retry(t.Context(), o.show("e"), why)
		}

		wantRefusal(t, retryWithout(driver.ClaimParams{}), errCut, "connection cut")
		testenv.Must(t, retryWithout(driver.ResolveParams{}))
		o.resume(nil)
		o.wantSent(1)
	})
}

func TestOutcomeThatReplacedADeadLettersInputDoesNotCountAsOne(t *testing.T) {
	t.Parallel()
	failure := outcome.FailureFromOperator("no topic")
	for _, stored := range [][]byte{failure, outcome.FromOperator([]byte("true"))} {
		wantDeadLetters(t, admin.New(holding(t,
			driver.Record{Key: keyOfEvent("e"), State: driver.StateCompleted, Outcome: failure},
			driver.Record{Key: engine.LastFailureKey(keyOfEvent("e")), State: driver.StateCompleted, Outcome: stored},
		), ignore), map[string][2]string{"e": {"no topic", "its input was not kept"}})
	}
}
