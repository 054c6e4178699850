package tests_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMeasuredStorePassesTheConformanceTests(t *testing.T) {
	t.Parallel()
	conformance.Run(t, conformance.Harness{Bubble: true, Open: func(t testing.TB) driver.Driver {
		t.Helper()
		return newRecorder(t).Store(stores.Memory(t))
	}})
}

// transactor is a store whose transactions take a second in addition to the function.
type transactor struct {
	driver.Driver

	err error
}

func (s transactor) Transact(ctx context.Context, _ driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	time.Sleep(time.Second)
	if s.err != nil {
		return res, s.err
	}
	_, err = fn(ctx, driver.ClaimResult{})
	return res, err
}

func TestDurationOfATransactionExcludesTheFunction(t *testing.T) {
	t.Parallel()
	declined := errors.New("declined")
	const succeeded = "idem.request=transact,idem.store=memory"
	for _, c := range []struct {
		store, function error
		want            string
	}{
		{want: succeeded},
		{function: declined, want: succeeded}, // the function fails, but the store succeeds
		{store: driver.ErrBusy, want: "error.type=busy," + succeeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecorder(t)
			store, ok := driver.As[driver.Transactor](r.Store(transactor{stores.Memory(t), c.store}))
			if !ok {
				t.Fatal("the measured store does not support transactions")
			}
			_, err := store.Transact(t.Context(), driver.TransactParams{}, func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
				time.Sleep(time.Minute)
				return driver.CompleteParams{}, c.function
			})
			if want := cmp.Or(c.store, c.function); !errors.Is(err, want) {
				t.Errorf("the transaction returned %v, want %v", err, want)
			}
			if got := r.read(t, "idem.store.duration"); got[c.want] != (measured{1, 1}) {
				t.Errorf("got %v, want one second with %s", got, c.want)
			}
		})
	}
}

func TestOperationWithoutAStoreIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := idem.New("payments", newRecorder(t).Store(nil), idem.AtLeastOnce); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want idem.ErrConfig", err)
	}
}
