package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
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

func TestCallerDoesNotWaitForTheReleaseOfAFailedClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, began := spy.New(t), time.Now()
		op := operationOn(t, store, idem.AtLeastOnce)
		store.ClaimHooks = []spy.Hook{spy.Fails, spy.Fails, spy.Fails}
		store.Set(&store.ReleaseHook, spy.Fails)
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op))
		if wantError(t, err, idem.ErrStore); time.Since(began) > time.Second {
			t.Fatal("the caller waited for", time.Since(began))
		}
	})
}

// belated is a store that receives the first claim one second after the request was
// sent.
type belated struct {
	*idemmemory.Store

	claims int
}

func (b *belated) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if b.claims++; b.claims > 1 {
		return b.Store.Claim(ctx, p)
	}
	time.AfterFunc(time.Second, func() { _, _ = b.Store.Claim(context.Background(), p) })
	<-ctx.Done()
	return driver.ClaimResult{}, ctx.Err()
}

func TestClaimThatArrivesAfterItsReleaseDoesNotBlockTheKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := operationOn(t, &belated{Store: newMemory(t)}, idem.AtMostOnce)
		run := func(context.Context) error { return nil }
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := idem.Do(ctx, "pay-42", run, idem.On(op)); !errors.Is(err, idem.ErrStore) {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if err := idem.Do(t.Context(), "pay-42", run, idem.On(op)); err != nil {
			t.Error("the function has never run, and the key is blocked:", err)
		}
	})
}

func TestKeyCanRunAfterAnOutageInWhichItsClaimWasLost(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		opts      []idem.OperationOption
	}{
		"AtMostOnce": {idem.AtMostOnce, nil},
		"PolicyHold": {idem.AtLeastOnce, []idem.OperationOption{idem.WithFailurePolicy(idem.PolicyHold)}},
	} {
		for _, outage := range []time.Duration{2 * time.Second, 10 * time.Minute} {
			t.Run(name+" "+outage.String(), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					store, pay := spy.New(t), new(charge)
					op := operationOn(t, store, row.guarantee, row.opts...)
					store.ClaimHooks = []spy.Hook{spy.Loses, spy.Fails, spy.Fails}
					store.Set(&store.ReleaseHook, spy.Fails)
					began := time.Now()
					_, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op))
					if wantError(t, err, idem.ErrStore); time.Since(began) > time.Second {
						t.Error("the caller waited for", time.Since(began))
					}
					time.Sleep(outage)
					store.Set(&store.ReleaseHook, nil)
					time.Sleep(time.Minute)
					if _, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || pay.runs.Load() != 1 {
						t.Errorf("%v after %d runs", err, pay.runs.Load())
					}
				})
			})
		}
	}
}

func TestObserverIsToldAfterAnHourIfALostClaimCannotBeReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		var told error // synctest.Wait waits for the write
		op := operationOn(t, store, idem.AtMostOnce, idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeNotRecorded {
				told = n.Err
			}
		}}))
		store.ClaimHooks = []spy.Hook{spy.Loses, spy.Fails, spy.Fails}
		store.Set(&store.ReleaseHook, spy.Fails)
		_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op))
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if !errors.Is(told, spy.ErrCut) {
			t.Error("the observer got the error", told)
		}
	})
}

// lockedKey is a store whose Release fails for the key with the given id.
type lockedKey struct {
	*spy.Driver

	id string
}

func (s lockedKey) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if p.Key.ID == s.id {
		return driver.ReleaseResult{}, spy.ErrCut
	}
	return s.Driver.Release(ctx, p)
}

func TestKeyIsReleasedAlthoughAnotherOneCannotBe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, lockedKey{store, "locked"}, idem.AtMostOnce)
		store.Set(&store.ReleaseHook, spy.Fails)
		for _, key := range []string{"locked", "pay-42"} {
			store.ClaimHooks = []spy.Hook{spy.Loses, spy.Fails, spy.Fails}
			_, err := idem.Execute(t.Context(), key, pay.run, idem.On(op))
			wantError(t, err, idem.ErrStore)
		}
		store.Set(&store.ReleaseHook, nil)
		time.Sleep(time.Minute)
		if _, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Hour) // until the engine gives up on the locked key
	})
}
