package tests_test

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func wantListed(t *testing.T, op *idem.Operation, want ...string) {
	t.Helper()
	var got []string
	for unknown, err := range op.Unknown(t.Context()) {
		testenv.Must(t, err)
		got = append(got, unknown.Key)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got the unknown outcomes %q, want %q", got, want)
	}
}

func TestLostReplyIsListedEvenWithoutAKeyFromIdem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		orders := stores.Operation(t, "orders", store, idem.AtLeastOnce, idem.WithRetention(30*day), idem.WithRerunWindow(23*time.Hour))
		cards := stores.Operation(t, "cards", store, idem.AtLeastOnce)
		for key, failure := range map[string]error{
			"timeout": context.DeadlineExceeded,
			"reset":   &url.Error{Op: "Post", Err: errors.New("connection reset by peer")},
			"refused": &url.Error{Op: "Post", Err: &net.OpError{Op: "dial", Err: context.DeadlineExceeded}},
			"invalid": errors.New("the amount must be positive"),
		} {
			fail := func(context.Context) error { return failure }
			_ = idem.Do(t.Context(), key, fail, idem.On(orders))
			_ = idem.Do(t.Context(), "nested "+key, func(ctx context.Context) error { return idem.Do(ctx, key, fail, idem.On(cards)) }, idem.On(orders))
		}
		time.Sleep(day)
		wantListed(t, orders, "nested reset", "nested timeout", "reset", "timeout")
	})
}

func TestUnsettledChargeStaysListedAfterTheDefaultRetention(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		options := []idem.OperationOption{idem.WithRerunWindow(12 * time.Hour)}
		crashing := store.NewProcess()
		op, doomed := stores.Operation(t, "cards", store, idem.AtLeastOnce, options...), stores.Operation(t, "cards", crashing, idem.AtLeastOnce, options...)
		for key, failure := range map[string]error{"paid": nil, "invalid": errors.New("no such card"), "timed out": context.DeadlineExceeded} {
			_ = idem.Do(t.Context(), key, func(context.Context) error { return failure }, idem.On(op))
		}
		_ = idem.Do(t.Context(), "crashed", func(context.Context) error { crashing.Kill(); return nil }, idem.On(doomed))

		time.Sleep(90 * day)
		wantListed(t, op, "crashed", "timed out")
		for unknown, err := range op.Unknown(t.Context()) {
			if err != nil || unknown.LifeLeft != idem.RetainForever {
				t.Errorf("got %v, and %s expires in %v, want never", err, unknown.Key, unknown.LifeLeft)
			}
		}
		for key, want := range map[string]error{"paid": nil, "invalid": nil, "timed out": idem.ErrOutcomeUnknown, "crashed": idem.ErrOutcomeUnknown} {
			if res, err := idem.ExecuteResult(t.Context(), key, func(context.Context) (int, error) { return 0, nil }, idem.On(op)); !errors.Is(err, want) || res.Ran != (want == nil) {
				t.Errorf("%s: got %v after a run: %v, want %v", key, err, res.Ran, want)
			}
		}
	})
}

func TestPayoutStaysListedIfItIsReleasedAfterItWasCalledUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &cutOffStore{Driver: stores.Memory(t)}
		op := stores.Operation(t, "payouts", store, idem.AtMostOnce)
		refuseAfter := func(outage time.Duration) func(context.Context) error {
			return func(ctx context.Context) error {
				store.downUntil.Store(new(time.Now().Add(outage)))
				attempt, _ := idem.FromContext(ctx)
				return errors.Join(attempt.NoEffect(), errors.New("too many requests"))
			}
		}
		for key, outage := range map[string]time.Duration{"in time": time.Second, "late": 5 * time.Minute} {
			_ = idem.Do(t.Context(), key, refuseAfter(outage), idem.On(op))
			testenv.Must(t, op.Drain(t.Context()))
		}
		time.Sleep(time.Hour)
		wantListed(t, op, "late")

		testenv.Must(t, idem.Do(t.Context(), "late", func(context.Context) error { return nil }, idem.On(op)))
		wantListed(t, op)
	})
}

// cutOffStore has real leases, and fails releases for a while. Its first renewal panics.
type cutOffStore struct {
	driver.Driver

	downUntil atomic.Pointer[time.Time]
	renewals  atomic.Int64
}

func (s *cutOffStore) Unwrap() driver.Driver { return s.Driver }

func (s *cutOffStore) Capabilities() driver.Capabilities {
	caps := s.Driver.Capabilities()
	caps.Ephemeral, caps.ObeysContext = false, true
	return caps
}

func (s *cutOffStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if until := s.downUntil.Load(); until != nil && time.Now().Before(*until) {
		return driver.ReleaseResult{}, errors.New("the connection was cut")
	}
	return s.Driver.Release(ctx, p)
}

func (s *cutOffStore) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if s.renewals.Add(1) == 1 {
		panic("the tracer has a bug")
	}
	return s.Driver.Renew(ctx, p)
}

func TestPanicInARenewalFailsOnlyThatRenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &cutOffStore{Driver: stores.Memory(t)}
		slow := func(ctx context.Context) error { time.Sleep(2 * time.Minute); return ctx.Err() }
		if err := idem.Do(t.Context(), "7", slow, idem.On(stores.Operation(t, "payouts", store, idem.AtMostOnce))); err != nil || store.renewals.Load() < 2 {
			t.Errorf("got %v after %d renewals, want the lease kept by later ones", err, store.renewals.Load())
		}
	})
}
