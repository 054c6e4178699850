package engine_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/spy"
)

func TestKeyIsReleasedWhenTheStoreAnswersAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce)
		store.Set(&store.ReleaseHook, spy.Fails)
		go func() {
			time.Sleep(3 * time.Second)
			store.Set(&store.ReleaseHook, nil)
		}()
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
		if rec, _, _ := op.Inspect(t.Context(), "pay-42"); !errors.Is(err, context.DeadlineExceeded) || rec.State != driver.StateReleased {
			t.Fatal(err, rec.State)
		}
	})
}

func TestObserverIsToldIfAKeyCannotBeReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, began := spy.New(t), time.Now()
		var told error
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(10*time.Second),
			idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
				if n.Kind == idem.NoticeNotRecorded {
					told = n.Err
				}
			}}))
		store.Set(&store.ReleaseHook, spy.Fails)
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(told, spy.ErrCut) || took < 9*time.Second || took > 11*time.Second {
			t.Fatalf("%v after %v, told: %v", err, took, told)
		}
		wantEqual(t, "the notice reports a lost lease", errors.Is(told, idem.ErrLeaseLost), false)
	})
}

// unreleasing is a memory store that cannot release keys.
type unreleasing struct{ *idemmemory.Store }

func (unreleasing) Release(context.Context, driver.ReleaseParams) (driver.ReleaseResult, error) {
	return driver.ReleaseResult{}, spy.ErrCut
}

func TestCallerWaitsForTheStoreForOneLeaseAtMost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, began := operationOn(t, unreleasing{newMemory(t)}, idem.AtLeastOnce), time.Now()
		_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
		if took := time.Since(began); took > idem.DefaultLeaseTTL+time.Second {
			t.Error("the caller waited for", took)
		}
	})
}

func TestAbandonedRunEndsLikeACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		seen := new(notices)
		op := operationOn(t, spy.New(t), idem.AtLeastOnce, seen.observer())
		_ = call(t.Context(), op, func(ctx context.Context) error {
			testenv.Must(t, engine.FromContext(ctx).Abandon())
			return io.EOF
		})
		time.Sleep(2 * idem.DefaultLeaseTTL)
		testenv.Must(t, call(t.Context(), op, succeed))
		seen.want(t, idem.NoticeTakeover, 1)
	})
}
