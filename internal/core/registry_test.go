package core_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// overlappingStore reports that it shares its records with every other store.
type overlappingStore struct{ driver.Driver }

func (overlappingStore) Overlaps(driver.OverlapParams) driver.OverlapResult {
	return driver.OverlapResult{Overlap: true}
}

func TestRegistryRejectsAnOverlapThatOnlyOneStoreReports(t *testing.T) {
	t.Parallel()
	payments := stores.Operation(t, "payments", overlappingStore{stores.Memory(t)}, idem.AtLeastOnce)
	emails := stores.Operation(t, "emails", stores.Memory(t), idem.AtLeastOnce)

	_, err := idem.NewRegistry(payments, emails)
	wantError(t, err, idem.ErrConfig)
	_, err = idem.NewRegistry(emails, payments)
	wantError(t, err, idem.ErrConfig)
}

// unverifiableStore fails every check of its settings.
type unverifiableStore struct {
	driver.Driver

	err error
}

func (s unverifiableStore) Verify(context.Context, driver.VerifyParams) (driver.VerifyResult, error) {
	return driver.VerifyResult{}, s.err
}

func TestVerifyFailsIfAnyStoreIsUnfitOrUnreachable(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]error{driver.ErrUnfit: idem.ErrConfig, io.EOF: idem.ErrStore} {
		payments := operationOn(t, unverifiableStore{stores.Memory(t), cause}, idem.AtLeastOnce)
		registry, err := idem.NewRegistry(nil, stores.Operation(t, "emails", stores.Memory(t), idem.AtLeastOnce), payments)
		testenv.Must(t, err)
		wantError(t, payments.Verify(t.Context()), want)
		wantError(t, registry.Verify(t.Context()), want)
	}
}

func TestRegistryDrainsEveryOperation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		emails := stores.Operation(t, "emails", stores.Memory(t), idem.AtLeastOnce)
		payments := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
		registry, err := idem.NewRegistry(emails, payments)
		testenv.Must(t, err)

		for _, op := range []*idem.Operation{emails, payments} {
			var finished atomic.Bool
			enqueue, err := idem.Later(op, "send", idem.KeyOf(time.Duration.String), func(_ context.Context, takes time.Duration) error {
				time.Sleep(takes)
				finished.Store(true)
				return nil
			}, idem.WithoutFingerprint())
			testenv.Must(t, err)
			testenv.Must(t, enqueue(t.Context(), time.Second))
			testenv.Must(t, registry.Drain(t.Context()))
			if !finished.Load() {
				t.Errorf("Drain returned while a job of %s was running", op.Alias())
			}
			testenv.Must(t, op.Drain(t.Context()))
		}
	})
}

func TestRegistryAcceptsOneKeySpaceInTwoStores(t *testing.T) {
	t.Parallel()
	operation := func(alias idem.Alias) *idem.Operation {
		return stores.Operation(t, alias, &wrapper{stores.Memory(t)}, idem.AtLeastOnce, idem.WithKeySpace("payments"))
	}
	testenv.Must(t, testenv.ErrorOf(idem.NewRegistry(operation("north"), operation("south"))))
}

func TestRegistryDrainFailsIfAnOperationStillHasWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce)
		registry, err := idem.NewRegistry(op)
		testenv.Must(t, err)
		enqueue, err := idem.Later(op, "send", idem.KeyOf(time.Duration.String), func(_ context.Context, takes time.Duration) error {
			time.Sleep(takes)
			return nil
		}, idem.WithoutFingerprint())
		testenv.Must(t, err)
		testenv.Must(t, enqueue(t.Context(), time.Minute))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantError(t, registry.Drain(ctx), idem.ErrStore)
		testenv.Must(t, registry.Drain(t.Context()))
	})
}

func TestRegistryDrainWaitsForAJobThatALaterOperationStartsOnAnEarlierOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, key := stores.Memory(t), idem.KeyOf(strings.Clone)
		emails, orders := stores.Operation(t, "emails", store, idem.AtLeastOnce), stores.Operation(t, "orders", store, idem.AtLeastOnce)
		var sent atomic.Bool
		send, err := idem.Later(emails, "send", key, func(context.Context, string) error {
			time.Sleep(time.Second)
			sent.Store(true)
			return nil
		})
		testenv.Must(t, err)
		ship, err := idem.Later(orders, "ship", key, func(ctx context.Context, order string) error {
			time.Sleep(time.Second)
			return send(ctx, order)
		})
		testenv.Must(t, err)
		registry, err := idem.NewRegistry(emails, orders)
		testenv.Must(t, err)

		testenv.Must(t, ship(t.Context(), "order-7"))
		testenv.Must(t, registry.Drain(t.Context()))
		if !sent.Load() {
			t.Error("Drain returned while a job was running")
		}
	})
}
