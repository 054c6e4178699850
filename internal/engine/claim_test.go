package engine_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestFunctionStartsAfterASlowClaimOnlyWithEnoughOfItsLease(t *testing.T) {
	t.Parallel()
	const ttl = idem.DefaultLeaseTTL
	dropped := func(ctx context.Context, _ func() error) error { return hangUntilCanceled(ctx) }
	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		claims    []spy.Hook
		renewal   spy.Hook
		want      error
	}{
		"resent after a whole lease": {idem.AtMostOnce, []spy.Hook{dropped}, nil, nil},
		"expired, but renewed":       {idem.AtLeastOnce, []spy.Hook{answersAfter(ttl + time.Second)}, nil, nil},
		"failed renewal":             {idem.AtMostOnce, []spy.Hook{answersAfter(ttl * 2 / 3)}, spy.Fails, spy.ErrCut},
		"slow renewal":               {idem.AtMostOnce, []spy.Hook{answersAfter(ttl * 2 / 3)}, repliesAfter(ttl/2 + time.Millisecond), idem.ErrStore},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := withTraits{spy.New(t), traits.NewHolder(traits.Traits{ClaimWait: ttl})}
				store.ClaimHooks = row.claims
				store.RenewHook = row.renewal
				wantMatch(t, call(t.Context(), operationOn(t, store, row.guarantee), succeed), row.want)
			})
		})
	}
}

// repliesAfter is like answersAfter, but ignores the request's timeout.
func repliesAfter(d time.Duration) spy.Hook {
	return func(_ context.Context, do func() error) error {
		defer time.Sleep(d)
		return do()
	}
}

func TestFailOpenRunsTheFunctionOnlyForAnOutage(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		claim spy.Hook
		want  error
	}{
		"damaged record": {refusing(driver.ErrCorrupt), idem.ErrUnreadable},
		"newer record":   {refusing(driver.ErrNewerFormat), idem.ErrUnreadable},
		"caller left":    {unanswered, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.ClaimHooks = []spy.Hook{row.claim}
				op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen())
				wantMatch(t, call(timeoutAfter(t, time.Second), op, forbidden(t)), row.want)
			})
		})
	}
}

func TestUnprotectedRunLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, seen := spy.New(t), new(notices)
		store.ClaimHooks = []spy.Hook{refusing(driver.ErrBusy)}
		var runErr func() error
		testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen(), seen.observer()), func(ctx context.Context) error {
			runErr = ctx.Err
			wantEqual(t, "the action that transports expect", engine.FromContext(ctx).ActionAfter(engine.Success), engine.Release)
			return nil
		}))
		wantMatch(t, runErr(), context.Canceled)

		time.Sleep(2 * idem.DefaultMaxLease)
		seen.want(t, idem.NoticeLeaseLost, 0)
		wantEqual(t, "claims", store.Claims.Load(), 1)
	})
}

func TestCanceledCallReturnsItsContextsError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtMostOnce)
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		store.ClaimHooks = []spy.Hook{func(context.Context, func() error) error {
			cancel(io.EOF)
			return driver.ErrBusy
		}}
		wantMatch(t, call(ctx, op, forbidden(t)), context.Canceled)

		err := call(ctx, op, forbidden(t))
		wantMatch(t, err, context.Canceled)
		wantMatch(t, err, io.EOF)
		wantEqual(t, "claims", store.Claims.Load(), 1)
	})
}

func TestStoreFailureHasAReadableMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.ClaimHooks = []spy.Hook{spy.Fails, spy.Fails, spy.Fails}
		e := idemError(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), forbidden(t)), idem.ErrStore)
		if strings.Contains(e.Error(), "%!") {
			t.Errorf("got %q, want no formatting errors", e)
		}
	})
}

func TestClaimIsResentAfterABriefFault(t *testing.T) {
	t.Parallel()
	for name, faults := range map[string][]spy.Hook{
		"conflict":                {refusing(driver.ErrConflict)},
		"timeouts, then an error": {unanswered, unanswered, spy.Fails},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.ClaimHooks = faults
				testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtMostOnce), succeed))
			})
		})
	}
}

func TestClaimThatMayHaveBeenGrantedIsReleasedWhateverItsLastError(t *testing.T) {
	t.Parallel()
	unknownAndBusy := func(_ context.Context, claim func() error) error {
		return errors.Join(claim(), driver.ErrUnknown, driver.ErrBusy)
	}
	for name, faults := range map[string][]spy.Hook{
		"lost, then refused": {spy.Loses, refusing(driver.ErrBusy)},
		"unknown and busy":   slices.Repeat([]spy.Hook{unknownAndBusy}, 3),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				remote, local := spy.New(t), spy.New(t)
				remote.ClaimHooks, local.ClaimHooks = faults, faults
				for _, store := range []driver.Driver{remote, ephemeral{local}} {
					op := operationOn(t, store, idem.AtMostOnce)
					wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrStore)
					testenv.Must(t, call(t.Context(), op, succeed))
				}
			})
		})
	}
}

// The reply to a granted claim has the record's earlier fingerprint.
func TestGrantedClaimIsNotTakenForAMismatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, old := spy.New(t), idem.WithFingerprint("old")
		op := operationOn(t, store, idem.AtLeastOnce)
		failWithOldFingerprint := func() {
			wantMatch(t, call(t.Context(), op, returning(io.EOF), old), io.EOF)
			// A different request can take over the key only if the first one didn't run.
			testenv.Must(t, op.Correct(t.Context(), "pay-42", idem.NotRun(), idem.IfUnchanged(recordOf(t, op))))
			time.Sleep(time.Hour)
		}

		failWithOldFingerprint()
		store.ClaimHooks = []spy.Hook{repliesAfter(time.Second + time.Millisecond)}
		wantError(t, call(timeoutAfter(t, time.Second), op, forbidden(t), idem.WithFingerprint("new")), idem.ErrStore)

		time.Sleep(time.Hour)
		testenv.Must(t, op.Forget(t.Context(), "pay-42"))
		failWithOldFingerprint()
		runs := 0
		testenv.Must(t, call(t.Context(), op, func(ctx context.Context) error {
			runs++
			return attemptOf(ctx).DoNotRecord()
		}, idem.WithFingerprint("new"), idem.WithFormerFingerprint(func() idem.ExecuteOption { return old })))
		wantEqual(t, "runs", runs, 1)
	})
}

func TestUnprotectedRunNamesItsOwner(t *testing.T) {
	t.Parallel()
	store := spy.New(t)
	store.ClaimHooks = []spy.Hook{refusing(driver.ErrBusy)}
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen(), idem.WithOwner(func(context.Context) string { return "worker 2" }))
	res, err := idem.ExecuteResult(t.Context(), "pay-42", new(charge).run, idem.On(op))
	testenv.Must(t, err)
	wantEqual(t, "Owner", res.Owner, "worker 2")
}
