package engine_test

import (
	"context"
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
