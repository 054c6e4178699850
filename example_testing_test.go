package idem_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// faulty is a driver whose requests fail if a test sets an error for them. Otherwise the requests go to the driver that
// it wraps.
type faulty struct {
	driver.Driver

	claim, renew error
}

func (f *faulty) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if f.claim != nil {
		return driver.ClaimResult{}, f.claim
	}
	return f.Driver.Claim(ctx, p)
}

func (f *faulty) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if f.renew != nil {
		return driver.RenewResult{}, f.renew
	}
	return f.Driver.Renew(ctx, p)
}

// Capabilities makes the memory driver behave like one on a server: a process can die and leave its lease behind, so
// leases must be renewed.
func (f *faulty) Capabilities() driver.Capabilities {
	caps := f.Driver.Capabilities()
	caps.Ephemeral = false
	return caps
}

// In a test of your own code, you can cause what rarely happens in production: a key that another call is running, an
// unknown outcome, and a store that fails. The type faulty, a small wrapper around a driver, is in
// example_testing_test.go. That file also shows how to test a lost lease and an expired outcome without waiting, with
// package testing/synctest.
func Example_testing() {
	store, _ := idemmemory.New()
	ctx := context.Background()
	succeed := func(context.Context) error { return nil }
	owner := idem.WithOwner(func(context.Context) string { return "shop-1" })

	// Another call is running the key.
	payments, _ := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict(), owner)
	_ = idem.Do(ctx, "order-1", func(context.Context) error {
		fmt.Println(idem.Do(context.Background(), "order-1", succeed, idem.On(payments)))
		return nil
	}, idem.On(payments))

	// The outcome is unknown.
	transfers, _ := idem.NewOperation("transfers", store, idem.AtMostOnce, idem.Strict(), owner)
	_ = idem.Do(ctx, "tx-2", func(context.Context) error { return context.DeadlineExceeded }, idem.On(transfers))
	fmt.Println(idem.Do(ctx, "tx-2", succeed, idem.On(transfers)))

	// The store fails.
	orders, _ := idem.NewOperation("orders", &faulty{Driver: store, claim: driver.ErrBusy}, idem.AtLeastOnce, idem.Strict())
	fmt.Println(idem.Do(ctx, "order-3", succeed, idem.On(orders)))
	// Output:
	// idem: payments "order-1": another call is running this key (owner: shop-1); retry in 1s
	// idem: transfers "tx-2": the outcome is unknown (owner: shop-1): the function may have run; find out what happened, and call Operation.Resolve
	// idem: orders "order-3": the call was not completed: idem driver: the backend is busy
}

func TestLeaseIsLostIfItCannotBeRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // the fake clock jumps ahead when all goroutines are blocked
		store, err := idemmemory.New()
		if err != nil {
			t.Fatal(err)
		}
		unreachable := &faulty{Driver: store, renew: errors.New("connection refused")}
		payments, err := idem.NewOperation("payments", unreachable, idem.AtLeastOnce, idem.Strict(), idem.WithLeaseTTL(10*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		err = idem.Do(t.Context(), "order-1", func(ctx context.Context) error {
			<-ctx.Done() // after 9 s
			return context.Cause(ctx)
		}, idem.On(payments))
		if !errors.Is(err, idem.ErrLeaseLost) {
			t.Errorf("got the error %v, want ErrLeaseLost", err)
		}
	})
}

func TestExpiredKeyIsRefusedWithATombstone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, err := idemmemory.New()
		if err != nil {
			t.Fatal(err)
		}
		payments, err := idem.NewOperation("payments", store, idem.AtLeastOnce, idem.Strict(), idem.WithRetention(time.Hour), idem.WithTombstone(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		succeed := func(context.Context) error { return nil }
		if err := idem.Do(t.Context(), "order-2", succeed, idem.On(payments)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(90 * time.Minute)
		if err := idem.Do(t.Context(), "order-2", succeed, idem.On(payments)); !errors.Is(err, idem.ErrKeyExpired) {
			t.Errorf("got the error %v, want ErrKeyExpired", err)
		}
	})
}
