package engine_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// askedStore logs the reads and claims that reach it.
type askedStore struct {
	*spy.Driver

	mu       sync.Mutex
	requests []string
}

func (s *askedStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	s.log("read")
	return s.Driver.Inspect(ctx, p)
}

func (s *askedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.log("claim")
	return s.Driver.Claim(ctx, p)
}

func (s *askedStore) log(request string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, request)
}

// during returns the requests that f caused.
func (s *askedStore) during(f func()) string {
	take := func() []string {
		s.mu.Lock()
		defer s.mu.Unlock()
		requests := s.requests
		s.requests = nil
		return requests
	}
	take()
	f()
	return fmt.Sprint(take())
}

// warmedUp returns op after a first call, which always reads.
func warmedUp(tb testing.TB, op *idem.Operation) *idem.Operation {
	tb.Helper()
	testenv.Must(tb, idem.Do(tb.Context(), "first", succeed, idem.On(op)))
	return op
}

func TestOnlyAnOperationsFirstCallAndALateOneRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &askedStore{Driver: spy.New(t)}
		op := windowed(t, store)
		timeOut := func() { _ = call(t.Context(), op, returning(io.EOF)) }

		wantEqual(t, "the first call", store.during(func() { warmedUp(t, op) }), "[read claim]")
		wantEqual(t, "a replay", store.during(func() { warmedUp(t, op) }), "[claim]")
		wantEqual(t, "a new key", store.during(timeOut), "[claim]")
		wantEqual(t, "a retry", store.during(timeOut), "[claim claim]")
		time.Sleep(afterWindow)
		wantEqual(t, "a late retry and its hold", store.during(timeOut), "[claim read claim claim]")
	})
}

func TestCallsReadFirstAgainAfterAClaimFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &askedStore{Driver: spy.New(t)}
		op := warmedUp(t, windowed(t, store))
		store.ClaimHooks = []spy.Hook{refusing(driver.ErrInvalid)}
		wantMatch(t, call(t.Context(), op, forbidden(t)), driver.ErrInvalid)
		synctest.Wait()

		replay := func() { warmedUp(t, op) }
		wantEqual(t, "the next call", store.during(replay), "[read claim]")
		wantEqual(t, "the one after it", store.during(replay), "[claim]")
	})
}

// stalledStore applies what it receives during a stall once that ends, although the callers have left.
type stalledStore struct {
	*spy.Driver

	until time.Time
	late  sync.WaitGroup
}

func (s *stalledStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return afterStall(ctx, s, s.Driver.Claim, p)
}

func (s *stalledStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	return afterStall(ctx, s, s.Driver.Inspect, p)
}

func afterStall[P, R any](ctx context.Context, s *stalledStore, send func(context.Context, P) (R, error), p P) (none R, _ error) {
	select {
	case <-time.After(time.Until(s.until)):
		return send(ctx, p)
	case <-ctx.Done():
		s.late.Go(func() {
			time.Sleep(time.Until(s.until))
			_, _ = send(context.WithoutCancel(ctx), p)
		})
		return none, ctx.Err()
	}
}

func TestCallsThatFailedInAStallCanRunAfterTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const invoices = 120
		store := &stalledStore{Driver: spy.New(t)}
		op := warmedUp(t, windowed(t, store))
		store.until = time.Now().Add(invoices*time.Second + time.Minute)

		var callers sync.WaitGroup
		for i := range invoices {
			callers.Go(func() {
				wantError(t, idem.Do(timeoutAfter(t, 3*time.Second), strconv.Itoa(i), forbidden(t), idem.On(op)), idem.ErrStore)
			})
			time.Sleep(time.Second)
		}
		callers.Wait()
		store.late.Wait()

		time.Sleep(afterWindow)
		for i := range invoices {
			wantMatch(t, idem.Do(t.Context(), strconv.Itoa(i), succeed, idem.On(op)), nil)
		}
	})
}

// rebuildingWrapper drops fields, as a wrapper does that copies those it knows.
type rebuildingWrapper struct {
	wrapper

	dropsParams, dropsResults bool
}

func (w rebuildingWrapper) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	p.OnlyNew = p.OnlyNew && !w.dropsParams
	res, err := w.Driver.Claim(ctx, p)
	if w.dropsResults {
		res.OnlyNew, res.State, res.Guarantee = false, 0, 0
	}
	return res, err
}

func TestNotRunAllowsOneLateRunBehindAWrapperThatDropsFields(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]rebuildingWrapper{"none": {}, "params": {dropsParams: true}, "results": {dropsResults: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w.Driver = storeAfterWindow(t)
				op := warmedUp(t, windowed(t, w))
				wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)

				testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.NotRun()))
				wantMatch(t, call(t.Context(), op, returning(io.EOF)), io.EOF)
				wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)
			})
		})
	}
}

func TestPaymentGoesTheSameWayWithAndWithoutTheRead(t *testing.T) {
	t.Parallel()
	var all []string
	for seed := range uint64(100) {
		var withRead, withoutRead []string
		synctest.Test(t, func(t *testing.T) { withRead = newPaymentStory(t, seed, true).tell() })
		synctest.Test(t, func(t *testing.T) { withoutRead = newPaymentStory(t, seed, false).tell() })
		if !slices.Equal(withRead, withoutRead) {
			t.Fatalf("seed %d goes like this with the read:\n%q\nand like this without it:\n%q", seed, withRead, withoutRead)
		}
		all = append(all, withRead...)
	}

	for _, event := range []string{"send", "find", "paid", "crash", "not run: true", idem.ErrOutcomeUnknown.Error(), idem.ErrPending.Error()} {
		if !slices.Contains(all, event) {
			t.Errorf("no story has %q", event)
		}
	}
}

// describeAnswer leaves out the times in an error's text.
func describeAnswer(err error) string {
	for _, reason := range []error{idem.ErrMismatch, idem.ErrOutcomeUnknown, idem.ErrPending, idem.ErrInProgress, idem.ErrStore} {
		if errors.Is(err, reason) {
			return reason.Error()
		}
	}
	if err != nil {
		return "failed"
	}
	return "paid"
}

func TestDrainWaitsForARetryThatNeedsASecondClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := warmedUp(t, windowed(t, store, idem.WithoutCancel()))
		wantMatch(t, call(t.Context(), op, returning(io.EOF)), io.EOF)

		store.ClaimHooks = []spy.Hook{after(time.Second)}
		retry := startCall(t.Context(), op, sleeping(time.Second))
		synctest.Wait()
		testenv.Must(t, op.Drain(t.Context()))
		wantEqual(t, "the state after Drain", recordOf(t, op).State, driver.StateCompleted)
		testenv.Must(t, <-retry)
	})
}
