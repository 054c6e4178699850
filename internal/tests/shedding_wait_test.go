package tests_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A call with this deadline may wait out a burst, apart from the time for two slow replies.
const (
	burstDeadline = 10 * shedAfter
	burstWait     = 8 * shedAfter
)

// wantRefusalAfter fills the gate, and checks how long a call with burstDeadline then waits.
func (s *shedder) wantRefusalAfter(t *testing.T, want time.Duration, opts ...idem.ExecuteOption) {
	t.Helper()
	overload.Jam(t, s.Operation)
	ctx, cancel := context.WithTimeout(t.Context(), burstDeadline)
	defer cancel()

	began := time.Now()
	overload.WantRefusal(t, s.do(ctx, "pay-42", opts...))
	if got := time.Since(began); got != want {
		t.Errorf("the call was refused after %v, want %v", got, want)
	}
}

func sleepFor(d time.Duration) func(context.Context) error {
	return func(context.Context) error {
		time.Sleep(d)
		return nil
	}
}

func TestOnlyCallsThatCannotBeLeftHalfDoneWaitOutABurst(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		options   []idem.ExecuteOption
		want      time.Duration
	}{
		"AtLeastOnce":   {idem.AtLeastOnce, nil, shedAfter},
		"AtMostOnce":    {idem.AtMostOnce, nil, shedAfter},
		"ExactlyOnce":   {idem.ExactlyOnce, nil, burstWait},
		"WithoutCancel": {idem.AtMostOnce, []idem.ExecuteOption{idem.WithoutCancel()}, burstWait},
	} {
		inBubble(t, name, func(t *testing.T) {
			t.Helper()
			newShedder(t, row.guarantee).wantRefusalAfter(t, row.want, row.options...)
		})
	}
}

func TestCallThatReadsBeforeItsClaimDoesNotWaitOutABurst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		newShedder(t, idem.AtMostOnce).wantRefusalAfter(t, shedAfter, idem.WithoutCancel(), formerKeyWithPrefix)
	})
}

func TestWaitLeavesTimeForTheOperationsFunctions(t *testing.T) {
	t.Parallel()
	for g, opts := range map[idem.Guarantee][]idem.ExecuteOption{idem.AtMostOnce: {idem.WithoutCancel()}, idem.ExactlyOnce: nil} {
		inBubble(t, g.String(), func(t *testing.T) {
			t.Helper()
			const work = 3 * shedAfter
			s := newShedder(t, g)
			testenv.Must(t, idem.Do(t.Context(), "earlier", sleepFor(work), idem.On(s.Operation)))
			s.wantRefusalAfter(t, burstWait-work, opts...)
		})
	}
}

func TestLongJobAndItsStepsDoNotShortenTheWaitOfCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShedder(t, idem.AtLeastOnce)
		export, err := idem.Later(s.Operation, "export", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
			return testenv.ErrorOf(idem.Step(ctx, "upload", func(context.Context) (int, error) {
				time.Sleep(burstDeadline)
				return 1, nil
			}))
		})
		testenv.Must(t, err)
		testenv.Must(t, export(t.Context(), "report-7"))
		time.Sleep(2 * burstDeadline)
		s.wantRefusalAfter(t, burstWait, idem.WithoutCancel())
	})
}

// pausingStore holds new claims for a while, as a checkpoint or a failover does.
type pausingStore struct {
	*overload.Pool

	pauseAt, resumeAt time.Time
}

func (s pausingStore) waitOutPause() {
	if time.Now().After(s.pauseAt) {
		time.Sleep(time.Until(s.resumeAt))
	}
}

func (s pausingStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.waitOutPause()
	return s.Pool.Claim(ctx, p)
}

// The calls are like webhooks, which no one retries, and their function writes to the store's
// database.
func TestCallsWaitOutAPauseThatAlsoHoldsUpTheirFunctions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pauseAt := time.Now().Add(2 * time.Second)
		store := pausingStore{overload.NewPool(t, 10, 100*time.Millisecond), pauseAt, pauseAt.Add(4 * time.Second)}
		op := stores.Operation(t, "deliveries", store, idem.AtLeastOnce, idem.WithLoadShedding(time.Second), idem.WithoutCancel())
		write := func(context.Context) error {
			time.Sleep(100 * time.Millisecond)
			store.waitOutPause()
			return nil
		}

		const callsPerSecond = 15
		failures := make([]error, 10*callsPerSecond)
		var calls sync.WaitGroup
		for i := range failures {
			time.Sleep(time.Second / callsPerSecond)
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
				defer cancel()
				failures[i] = idem.Do(ctx, strconv.Itoa(i), write, idem.On(op))
			})
		}
		calls.Wait()
		testenv.Must(t, errors.Join(failures...))
	})
}
