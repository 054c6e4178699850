package tests_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// storeWithReadHook calls beforeRead before each read.
type storeWithReadHook struct {
	overload.Store

	beforeRead func()
}

func (s *storeWithReadHook) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	s.beforeRead()
	return s.Store.Inspect(ctx, p)
}

func repliesSlowly(_ context.Context, send func() error) error {
	time.Sleep(shedAfter)
	return send()
}

func failsSlowly(context.Context, func() error) error {
	time.Sleep(shedAfter)
	return driver.ErrInvalid // it isn't resent
}

// roomInGate returns how many calls the gate admits at once. The operation's store must be an
// [overload.Store].
func roomInGate(t *testing.T, op *idem.Operation) int {
	t.Helper()
	var admitted atomic.Int64
	var calls sync.WaitGroup
	for range 2 * overload.RestingLimit {
		calls.Go(func() {
			if err := idem.Do(t.Context(), overload.JamKey(), nothing, idem.On(op)); !errors.Is(err, idem.ErrOverloaded) {
				admitted.Add(1)
			}
		})
	}
	calls.Wait()
	return int(admitted.Load())
}

func TestEachSlowReplyLowersTheLimitAndNoFailedRequestDoes(t *testing.T) {
	t.Parallel()
	do := func(fn func(context.Context) error, opts ...idem.ExecuteOption) func(context.Context, *outbox) error {
		return func(ctx context.Context, o *outbox) error {
			return idem.Do(ctx, "pay-42", fn, append(opts, idem.On(o.op))...)
		}
	}
	enqueue := func(ctx context.Context, o *outbox) error { return o.publish(ctx, "paid") }

	for name, row := range map[string]struct {
		call           func(context.Context, *outbox) error
		claim, outcome spy.Hook
		replies        int
	}{
		"call":               {do(nothing), repliesSlowly, repliesSlowly, 2},
		"two steps":          {do(runTwoSteps), repliesSlowly, repliesSlowly, 6},
		"former key":         {do(nothing, formerKeyWithPrefix), repliesSlowly, repliesSlowly, 6}, // with two reads and a marker
		"job":                {enqueue, repliesSlowly, repliesSlowly, 4},
		"failed claim":       {do(nothing), failsSlowly, repliesSlowly, 0},
		"failed outcome":     {do(nothing), repliesSlowly, failsSlowly, 1},
		"job's failed claim": {enqueue, failsSlowly, repliesSlowly, 0},
	} {
		inBubble(t, name, func(t *testing.T) {
			t.Helper()
			store := overload.NewStore(t)
			store.ClaimHooks, store.CompleteHook, store.ReleaseHook = slices.Repeat([]spy.Hook{row.claim}, 3), row.outcome, row.outcome
			events := newOutbox(t, &storeWithReadHook{store, func() { time.Sleep(shedAfter) }}, idem.WithLoadShedding(shedAfter))
			_ = row.call(t.Context(), events)
			testenv.Must(t, events.op.Drain(t.Context()))
			if got, want := roomInGate(t, events.op), overload.RestingLimit-row.replies; got != want {
				t.Errorf("the gate admitted %d calls, want %d", got, want)
			}
		})
	}

	inBubble(t, "transaction", func(t *testing.T) {
		t.Helper()
		s := newShedder(t, idem.ExactlyOnce)
		s.store.ClaimHooks = []spy.Hook{repliesSlowly}
		testenv.Must(t, s.do(t.Context(), "pay-42"))
		if got, want := roomInGate(t, s.Operation), overload.RestingLimit-1; got != want {
			t.Errorf("the gate admitted %d calls, want %d", got, want)
		}
	})
}

func TestPollsCountTowardTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		otherProcess := stores.Operation(t, "payments", s.store, idem.AtLeastOnce)
		var calls sync.WaitGroup
		defer calls.Wait()
		calls.Go(func() {
			_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { time.Sleep(time.Second); return nil }, idem.On(otherProcess))
		})
		synctest.Wait()

		prompt := func(_ context.Context, send func() error) error { return send() }
		stalled := func(_ context.Context, send func() error) error { time.Sleep(overload.JamTime); return send() }
		s.store.ClaimHooks = []spy.Hook{prompt, stalled}
		calls.Go(func() { _ = s.do(t.Context(), "pay-42", idem.WithWait(time.Minute)) })
		time.Sleep(shedAfter)
		if got, want := roomInGate(t, s.Operation), overload.RestingLimit-1; got != want {
			t.Errorf("the gate admitted %d calls beside a poll, want %d", got, want)
		}
	})
}

func TestAdmittedCallThatFindsALeaderGivesUpItsSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		waitForJam := overload.Jam(t, s.Operation)
		time.Sleep(overload.JamTime - shedAfter/2)

		var duplicates sync.WaitGroup
		for range 2 {
			duplicates.Go(func() {
				_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { time.Sleep(time.Second); return nil }, idem.On(s.Operation))
			})
		}
		duplicates.Wait()
		waitForJam()
		wantRestedGate(t, s.Operation, s.store)
	})
}

func TestCallIsNotHeldBackAfterItsFirstRequest(t *testing.T) {
	t.Parallel()
	// jamDuringNextRead returns an operation whose gate fills during its first read.
	jamDuringNextRead := func(t *testing.T, store overload.Store) (op *idem.Operation) {
		t.Helper()
		jam := sync.OnceFunc(func() { overload.Jam(t, op) })
		op = stores.Operation(t, "payments", &storeWithReadHook{store, jam}, idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))
		return op
	}

	inBubble(t, "former key", func(t *testing.T) {
		t.Helper()
		op := jamDuringNextRead(t, overload.NewStore(t))
		wantNoWait(t, func() error { return idem.Do(t.Context(), "pay-42", nothing, idem.On(op), formerKeyWithPrefix) })
	})

	inBubble(t, "first format", func(t *testing.T) {
		t.Helper()
		op := jamDuringNextRead(t, overload.NewStore(t))
		withoutOwner := idem.WithOwner(func(context.Context) string { return "" })
		testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "pay-42", func(context.Context) (int, error) { return 1, nil }, idem.On(op), withoutOwner)))
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(context.Context, string) (int, error) {
			return 0, errors.New("the first-format record wasn't found")
		}, idem.WithFirstFormat(true))
		testenv.Must(t, err)
		wantNoWait(t, func() error { return testenv.ErrorOf(pay(t.Context(), "pay-42")) })
	})

	inBubble(t, "job that another call is enqueuing", func(t *testing.T) {
		t.Helper()
		store := overload.NewStore(t)
		events := newOutbox(t, store, idem.WithLoadShedding(shedAfter))
		store.ReleaseHook = func(_ context.Context, send func() error) error {
			time.Sleep(time.Millisecond)
			return send()
		}
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { _ = events.publish(t.Context(), "paid") })
		synctest.Wait()

		store.ClaimHooks = []spy.Hook{func(_ context.Context, send func() error) error {
			overload.Jam(t, events.op)
			return send()
		}}
		testenv.Must(t, events.publish(t.Context(), "paid"))
	})
}

func TestLimitThatABurstRaisedDoesNotAdmitASurgeDaysLater(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const burst = 200
		store := overload.NewStore(t)
		store.ClaimHooks = slices.Repeat([]spy.Hook{func(_ context.Context, send func() error) error {
			time.Sleep(time.Millisecond)
			return send()
		}}, burst)
		op := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))
		var calls sync.WaitGroup
		for i := range burst {
			calls.Go(func() { _ = idem.Do(t.Context(), strconv.Itoa(i), nothing, idem.On(op)) })
		}
		calls.Wait()

		time.Sleep(72 * time.Hour)
		if got := roomInGate(t, op); got != overload.RestingLimit {
			t.Errorf("the gate admitted %d calls, want %d", got, overload.RestingLimit)
		}
	})
}

// slowMemory is an in-memory store that [overload.Jam] can slow down.
type slowMemory struct{ overload.Store }

func (s slowMemory) Capabilities() driver.Capabilities {
	caps := s.Store.Capabilities()
	caps.Ephemeral = true
	return caps
}

func TestMemoryStoreHasNoGate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "payments", slowMemory{overload.NewStore(t)}, idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))
		overload.Jam(t, op)
		wantNoWait(t, func() error { return idem.Do(t.Context(), "pay-42", nothing, idem.On(op)) })
	})
}
