package engine_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// severedStore is a process's connection to the store, which breaks just after it sends a claim.
type severedStore struct {
	*spy.Driver

	isCut, isRepaired atomic.Bool
}

func (s *severedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if s.isRepaired.Load() {
		return s.Driver.Claim(ctx, p)
	}
	if !s.isCut.Swap(true) {
		_, _ = s.Driver.Claim(ctx, p)
	}
	return driver.ClaimResult{}, spy.ErrCut
}

// loseClaim returns a process that can't revoke its claim of the key until its connection is repaired.
func loseClaim(t *testing.T, store *spy.Driver, key string) (*idem.Operation, *severedStore) {
	t.Helper()
	connection := &severedStore{Driver: store}
	op := operationOn(t, connection, idem.AtMostOnce)
	wantError(t, idem.Do(t.Context(), key, forbidden(t), idem.On(op)), idem.ErrStore)
	return op, connection
}

func TestUnknownOutcomeIsNotFinalWhileAnotherProcessMayStillRevokeItsClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		slow, slowConnection := loseClaim(t, store, "pay-42")
		quick, quickConnection := loseClaim(t, store, "pay-43")
		time.Sleep(2 * time.Minute)
		quickConnection.isRepaired.Store(true)

		if e := idemError(t, call(t.Context(), quick, forbidden(t)), idem.ErrOutcomeUnknown); e.Final || e.RetryAfter <= 0 || !e.Retryable() {
			t.Errorf("got %+v, want an outcome that isn't final, and a time to retry", e)
		}
		slowConnection.isRepaired.Store(true)
		testenv.Must(t, slow.Drain(t.Context()))
		testenv.Must(t, call(t.Context(), quick, succeed))
		testenv.Must(t, quick.Drain(t.Context()))
	})
}

func TestCrashedRunsOutcomeIsFinalAMinuteAfterTheOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.CompleteHook = crashed
		_ = call(t.Context(), operationOn(t, store, idem.AtMostOnce), succeed)
		op, connection := loseClaim(t, store, "pay-43")
		time.Sleep(2 * time.Minute)
		connection.isRepaired.Store(true)

		first := idemError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)
		time.Sleep(first.RetryAfter)
		second := idemError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)
		if first.Final || first.RetryAfter > time.Minute || !second.Final {
			t.Errorf("got %+v, and then %+v, want the outcome to become final within a minute", first, second)
		}
	})
}

var holds = idem.WithFailurePolicy(idem.PolicyHold)

// crashIn leaves pay-42 as a process does that crashes under PolicyHold.
func crashIn(t *testing.T, store *spy.Driver) {
	t.Helper()
	store.Set(&store.CompleteHook, crashed)
	_ = call(t.Context(), operationOn(t, store, idem.AtLeastOnce, holds), succeed)
	store.Set(&store.CompleteHook, nil)
	time.Sleep(2 * defaultLease)
}

func TestUnknownOutcomeIsFinalUnlessItMayBeAClaimThatTheStoreFailedToRevoke(t *testing.T) {
	t.Parallel()
	timeOutIn := func(t *testing.T, store *spy.Driver) {
		t.Helper()
		_ = call(t.Context(), operationOn(t, store, idem.AtLeastOnce, holds), returning(context.DeadlineExceeded))
	}
	failOpen := []idem.ExecuteOption{idem.WithFailOpen()}
	for name, row := range map[string]struct {
		leaveUnknown        func(*testing.T, *spy.Driver)
		age                 time.Duration
		revocation          spy.Hook // for the claim of another key
		otherKeyIsBusy      bool
		ofOtherCall, ofCall []idem.ExecuteOption
		wantFinal           bool
	}{
		"a failed revocation":       {leaveUnknown: crashIn, revocation: spy.Fails},
		"a successful revocation":   {leaveUnknown: crashIn, wantFinal: true},
		"a refused revocation":      {leaveUnknown: crashIn, revocation: refusing(driver.ErrInvalid), wantFinal: true},
		"a revocation that waits":   {leaveUnknown: crashIn, otherKeyIsBusy: true, wantFinal: true},
		"the other call fails open": {leaveUnknown: crashIn, revocation: spy.Fails, ofOtherCall: failOpen, wantFinal: true},
		"this call fails open":      {leaveUnknown: crashIn, revocation: spy.Fails, ofCall: failOpen, wantFinal: true},
		"a crash hours ago":         {leaveUnknown: crashIn, age: 2 * time.Hour, revocation: spy.Fails, wantFinal: true},
		"a run that timed out":      {leaveUnknown: timeOutIn, revocation: spy.Fails, wantFinal: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				row.leaveUnknown(t, store)
				time.Sleep(row.age)
				if row.otherKeyIsBusy {
					rival := operationOn(t, store, idem.AtLeastOnce)
					go func() { _ = idem.Do(t.Context(), "pay-43", sleeping(10*time.Second), idem.On(rival)) }()
					synctest.Wait()
				}

				op := operationOn(t, store, idem.AtLeastOnce, holds)
				store.ClaimHooks = []spy.Hook{spy.Loses, spy.Fails, spy.Fails}
				store.Set(&store.ReleaseHook, row.revocation)
				_ = idem.Do(t.Context(), "pay-43", succeed, append(slices.Clone(row.ofOtherCall), idem.On(op))...)
				time.Sleep(5 * time.Second)
				store.Set(&store.ReleaseHook, nil)

				e := idemError(t, call(t.Context(), op, forbidden(t), slices.Clone(row.ofCall)...), idem.ErrOutcomeUnknown)
				wantEqual(t, "Final", e.Final, row.wantFinal)
				wantEqual(t, "the message expects a release", strings.Contains(e.Error(), "may still release the key"), !row.wantFinal)
				time.Sleep(time.Minute) // until the revocation and the rival end
			})
		})
	}
}
