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
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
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

func TestReleaseThatFindsItsKeyTakenIsReportedOnlyIfNoEarlierCopyCanHaveFreedIt(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		released bool          // the first copy reaches the store
		delay    time.Duration // until a retry claims the key
		byDriver bool          // the driver resends the release without telling the engine
		notices  int
	}{
		"resent by the engine":                {released: true},
		"resent by the driver":                {released: true, byDriver: true},
		"resent after the lease would end":    {released: true, delay: 15 * time.Second},
		"first arrives after the lease's end": {delay: 15 * time.Second, byDriver: true, notices: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, seen := withTraits{spy.New(t), traits.NewHolder(traits.Traits{LimitsRequests: true})}, new(notices)
				store.RenewHook = spy.Fails // leaves ten seconds of the lease for the release
				store.ReleaseHook = func(_ context.Context, release func() error) error {
					store.Set(&store.ReleaseHook, nil)
					if row.released {
						wantMatch(t, release(), nil)
					}
					time.Sleep(row.delay)
					wantMatch(t, call(t.Context(), operationOn(t, store.Store, idem.AtLeastOnce), succeed), nil)
					if row.byDriver {
						return release()
					}
					return spy.ErrCut
				}
				err := call(t.Context(), operationOn(t, store, idem.AtLeastOnce, seen.observer()), func(context.Context) error {
					time.Sleep(idem.DefaultLeaseTTL - 10*time.Second)
					return io.EOF
				})
				wantMatch(t, err, io.EOF)
				seen.want(t, idem.NoticeNotRecorded, row.notices)
			})
		})
	}
}
