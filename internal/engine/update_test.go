// These tests cover outages that begin after the function ran.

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
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestOutcomeIsReportedAsNotRecordedOnlyIfTheStoreFailsForTooLong(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		outage    time.Duration
		afterward spy.Hook
		early     int // notices before the outage ends
		total     int
		message   string
	}{
		"shorter than the lease": {guarantee: idem.AtLeastOnce, outage: 5 * time.Second},
		"longer than the lease":  {guarantee: idem.AtLeastOnce, outage: time.Minute, early: 1, total: 1, message: spy.ErrCut.Error()},
		"no other run can start": {guarantee: idem.AtMostOnce, outage: time.Minute},
		"key was lost":           {guarantee: idem.AtMostOnce, outage: time.Minute, afterward: refusing(driver.ErrLost), total: 1, message: "the lease was lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, seen := spy.New(t), new(notices)
				op := operationOn(t, store, row.guarantee, seen.observer())
				store.Set(&store.CompleteHook, spy.Fails)
				testenv.Must(t, call(timeoutAfter(t, time.Second), op, succeed))
				time.Sleep(row.outage)
				seen.want(t, idem.NoticeNotRecorded, row.early)

				store.Set(&store.CompleteHook, row.afterward)
				testenv.Must(t, drain(op, time.Minute))
				seen.want(t, idem.NoticeNotRecorded, row.total, row.message)
			})
		})
	}
}

func TestReleaseIsRetriedForMoreThanALeaseOnlyIfTheClaimWouldDoHarm(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		resumable, inStep bool
		retried           bool
	}{
		"plain call":     {},
		"resumable call": {resumable: true, retried: true},
		"step":           {inStep: true, retried: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				op := operationOn(t, store, idem.AtLeastOnce)
				store.Set(&store.ReleaseHook, spy.Fails)
				switch fail := returning(io.EOF); {
				case row.resumable:
					_ = resumable(t, op, fail)(500)
				case row.inStep:
					_ = call(t.Context(), op, func(ctx context.Context) error { return step(ctx, "charge", fail) })
				default:
					_ = call(t.Context(), op, fail)
				}
				wantEqual(t, "still retrying", drain(op, 5*time.Minute) != nil, row.retried)
				store.Set(&store.ReleaseHook, nil)
				testenv.Must(t, drain(op, time.Minute))
			})
		})
	}
}

// ephemeral has a spy's hooks, but reports that it keeps its records in memory.
type ephemeral struct{ *spy.Driver }

func (d ephemeral) Capabilities() driver.Capabilities { return d.Store.Capabilities() }

func TestOutcomeIsResentToAnInMemoryStoreThatFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, seen := ephemeral{spy.New(t)}, new(notices)
		store.CompleteHook = func(_ context.Context, do func() error) error {
			if store.Completions.Load() <= 2 {
				return spy.ErrCut
			}
			return do()
		}
		op := operationOn(t, store, idem.AtMostOnce, seen.observer())
		testenv.Must(t, call(t.Context(), op, succeed))
		testenv.Must(t, call(t.Context(), op, forbidden(t)))
		seen.want(t, idem.NoticeRetry, 1) // the first attempt takes a fast path, which sends no notice
	})
}

func TestOutcomeThatCameTooLateIsReportedAsALostLease(t *testing.T) {
	t.Parallel()
	store, seen := spy.New(t), new(notices)
	store.CompleteHook = refusing(driver.ErrLost)
	_ = call(t.Context(), operationOn(t, store, idem.AtLeastOnce, seen.observer()), succeed)
	seen.want(t, idem.NoticeNotRecorded, 1, `payments "pay-42": the lease was lost`)
}
