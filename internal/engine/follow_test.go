// These tests cover duplicates in one process, of which only the first talks to the store.

package engine_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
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

func TestDeadlineDuringADuplicatesFirstPollIsNotAStoreFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		busy(t, store, idem.AtLeastOnce, time.Minute, nil)
		store.ClaimHooks = []spy.Hook{after(time.Millisecond), unanswered}
		op := operationOn(t, store, idem.AtLeastOnce)
		first := startCall(t.Context(), op, forbidden(t))

		wantError(t, call(timeoutAfter(t, time.Second), op, forbidden(t), idem.WithWait(time.Minute)), idem.ErrInProgress)
		wantError(t, <-first, idem.ErrInProgress)
		testenv.Must(t, op.Drain(t.Context()))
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
				wantEqual(t, "RetryAfter", idemError(t, err, idem.ErrInProgress).RetryAfter, time.Second)
				seen.want(t, idem.NoticeWaiting, row.notices)
				testenv.Must(t, <-first)
			})
		})
	}
}

func TestWaitingDuplicateTakesOverWhenTheFirstCallExceedsMaxLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, began := memoryOperation(t, idem.AtLeastOnce, idem.WithMaxLease(time.Minute)), time.Now()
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

type tenantKey struct{}

// tenantStore keeps each tenant's records apart, like a client whose hook selects a schema from the
// context.
type tenantStore struct {
	driver.Driver
	traits.Holder

	routing *traits.TenantRouting
}

func (s tenantStore) tenantOf(ctx context.Context) string {
	return s.routing.Observe(ctx).Value(tenantKey{}).(string)
}

func (s tenantStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	// The delay lets a second call start following this one before the store reveals that it has
	// tenants.
	time.Sleep(time.Millisecond)
	p.Key.Scope += s.tenantOf(ctx)
	return s.Driver.Claim(ctx, p)
}

func (s tenantStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	p.Key.Scope += s.tenantOf(ctx)
	return s.Driver.Complete(ctx, p)
}

func TestCallsOfDifferentTenantsDoNotShareAReply(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := new(traits.Log)
		routing := traits.NewTenantRouting("", "driver", log)
		store := tenantStore{newMemory(t), traits.NewHolder(traits.Traits{TenantRouting: routing, Log: log}), routing}
		op := operationOn(t, store, idem.AtLeastOnce)

		var calls sync.WaitGroup
		for _, tenant := range []string{"ann", "bob"} {
			calls.Go(func() {
				ctx := context.WithValue(t.Context(), tenantKey{}, tenant)
				got, err := idem.Execute(ctx, "pay-42", func(context.Context) (string, error) {
					time.Sleep(time.Second)
					return tenant, nil
				}, idem.On(op))
				if err != nil || got != tenant {
					t.Errorf("got %q and %v, want %q", got, err, tenant)
				}
			})
		}
		calls.Wait()
	})
}
