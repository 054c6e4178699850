// These tests cover duplicates in one process, of which only the first talks to the store.

package engine_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/spy"
	"github.com/idem-go/idem/internal/traits"
)

func TestDuplicateAsksTheStoreIfTheFirstCallsErrorDoesNotApplyToIt(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		claimErr error
		opts     []idem.ExecuteOption
	}{
		"the first call has a mistake": {driver.ErrNested, nil},
		"the duplicate may fail open":  {driver.ErrBusy, []idem.ExecuteOption{idem.WithFailOpen()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.ClaimHooks = []spy.Hook{func(context.Context, func() error) error {
					time.Sleep(time.Millisecond)
					return row.claimErr
				}}
				op := operationOn(t, store, idem.AtLeastOnce)
				first := startCall(t.Context(), op, forbidden(t))
				testenv.Must(t, call(t.Context(), op, succeed, row.opts...))
				wantMatch(t, <-first, row.claimErr)
			})
		})
	}
}

func TestDuplicateKeepsWaitingAfterTheFirstCallGivesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, seen := spy.New(t), new(notices)
		running := startCall(t.Context(), operationOn(t, store, idem.AtLeastOnce), sleeping(5*time.Second))
		op := operationOn(t, store, idem.AtLeastOnce, seen.observer())
		first := startCall(t.Context(), op, forbidden(t), idem.WithWait(time.Second))

		testenv.Must(t, call(t.Context(), op, forbidden(t), idem.WithWait(time.Minute)))
		wantError(t, <-first, idem.ErrInProgress)
		testenv.Must(t, <-running)
		seen.want(t, idem.NoticeWaiting, 2)
	})
}

func TestDuplicateStopsWaitingOnTime(t *testing.T) {
	t.Parallel()
	const soon = 150 * time.Millisecond
	for name, row := range map[string]struct {
		claimDelay, wait, timeout time.Duration
		want                      error
		leaseLeft                 time.Duration
		notices                   int
	}{
		"wait ends":                    {0, soon, time.Hour, idem.ErrInProgress, idem.DefaultLeaseTTL, 1},
		"deadline during the function": {0, time.Hour, soon, context.DeadlineExceeded, idem.DefaultLeaseTTL, 1},
		"deadline during the claim":    {time.Second, time.Hour, soon, context.DeadlineExceeded, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, seen, began := spy.New(t), new(notices), time.Now()
				store.ClaimHooks = []spy.Hook{after(row.claimDelay)}
				op := operationOn(t, store, idem.AtLeastOnce, seen.observer())
				first := startCall(t.Context(), op, sleeping(time.Minute))

				err := call(timeoutAfter(t, row.timeout), op, forbidden(t), idem.WithWait(row.wait))
				wantMatch(t, err, row.want)
				wantEqual(t, "time waited", time.Since(began), soon)
				wantEqual(t, "LeaseLeft", idemError(t, err, idem.ErrInProgress).LeaseLeft, row.leaseLeft)
				seen.want(t, idem.NoticeWaiting, row.notices)
				testenv.Must(t, <-first)
			})
		})
	}
}

func TestWaitingDuplicateTakesOverWhenTheFirstCallExceedsMaxLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, began := newOperation(t, idem.AtLeastOnce, idem.WithMaxLease(time.Minute)), time.Now()
		first := startCall(t.Context(), op, sleeping(time.Hour))
		testenv.Must(t, call(t.Context(), op, succeed, idem.WithWait(10*time.Minute)))
		wantEqual(t, "time waited", time.Since(began).Truncate(time.Second), time.Minute)
		t.Log("the first call returned", <-first)
	})
}

func TestRetryWithoutAFingerprintDoesNotOpenTheKeyToOtherRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLocalCache(10))
		store.Set(&store.CompleteHook, crashed)
		testenv.Must(t, call(t.Context(), op, succeed, idem.WithFingerprint(500)))
		store.Set(&store.CompleteHook, nil)
		time.Sleep(2 * idem.DefaultLeaseTTL)

		retry := startCall(t.Context(), op, sleeping(time.Second))
		wantMatch(t, call(t.Context(), op, forbidden(t), idem.WithFingerprint(900)), idem.ErrMismatch)
		testenv.Must(t, <-retry)
		wantMatch(t, call(t.Context(), op, forbidden(t), idem.WithFingerprint(900)), idem.ErrMismatch)
	})
}

func TestRetryIsNotRefusedAlongWithAnotherRequestThatUsesItsKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce)
		wantMatch(t, resumable(t, op, failAfterAStep, idem.WithFingerprint(500))(500), io.EOF)

		store.ClaimHooks = []spy.Hook{after(time.Millisecond)}
		other := startCall(t.Context(), op, forbidden(t), inCheckout, idem.WithFingerprint(900))
		testenv.Must(t, call(t.Context(), op, succeed, inCheckout, idem.WithFingerprint(500)))
		wantError(t, <-other, idem.ErrMismatch)
	})
}

func TestCallsThatMayBelongToDifferentTenantsDoNotShareAReply(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := new(traits.Log)
		routing := traits.NewTenantRouting("", "driver", log)
		store := withTraits{spy.New(t), traits.Hold(traits.Traits{Place: routing, Log: log})}
		store.ClaimHooks = []spy.Hook{func(ctx context.Context, do func() error) error {
			time.Sleep(time.Millisecond)
			routing.Observe(ctx).Value("tenant")
			return do()
		}}
		op := operationOn(t, store, idem.AtLeastOnce)
		first := startCall(t.Context(), op, sleeping(time.Second))
		_ = call(t.Context(), op, succeed)
		testenv.Must(t, <-first)
		wantEqual(t, "claims", store.Claims.Load(), 2)
	})
}
