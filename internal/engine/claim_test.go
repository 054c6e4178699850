package engine_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/spy"
	"github.com/idem-go/idem/internal/traits"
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
				store := withTraits{spy.New(t), traits.Hold(traits.Traits{ClaimWait: ttl})}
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
