package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type tenantKey struct{}

func ofTenant(ctx context.Context, tenant string) context.Context {
	return context.WithValue(ctx, tenantKey{}, tenant)
}

var savesTenant = idem.WithResumeValues(
	func(ctx context.Context) map[string]string {
		return map[string]string{"tenant": ctx.Value(tenantKey{}).(string), "empty": "", "now": time.Now().String()}
	},
	func(ctx context.Context, values map[string]string) (context.Context, error) {
		return ofTenant(ctx, values["tenant"]), nil
	})

var cannotRestoreTenant = idem.WithResumeValues(
	func(context.Context) map[string]string { return nil },
	func(ctx context.Context, _ map[string]string) (context.Context, error) {
		return ofTenant(ctx, "default"), errors.New("the directory is down")
	})

// bookFor wraps a function that charges in a step, fails while down is set, and then books for the
// tenant in its context.
func bookFor(t *testing.T, op *idem.Operation, c *checkout) func(context.Context, cart) (string, error) {
	t.Helper()
	pay, err := idem.Wrap(op, "checkout", cartID, func(ctx context.Context, in cart) (string, error) {
		if _, err := c.run(ctx, in); err != nil {
			return "", err
		}
		tenant, ok := ctx.Value(tenantKey{}).(string)
		if !ok {
			return "", errors.New("there is no tenant")
		}
		return tenant, nil
	}, idem.Resumable(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	return pay
}

func TestResumedCallHasTheSavedValues(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		caller, resumer []idem.OperationOption
		want            driver.State
	}{
		"saved and restored":             {[]idem.OperationOption{savesTenant}, []idem.OperationOption{savesTenant}, driver.StateCompleted},
		"resumer without the option":     {[]idem.OperationOption{savesTenant}, nil, driver.StateReleased},
		"restore fails":                  {[]idem.OperationOption{savesTenant}, []idem.OperationOption{cannotRestoreTenant}, driver.StateReleased},
		"failure for want of the tenant": {nil, nil, driver.StateReleased},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, c := stores.Memory(t), new(checkout)
				caller, resumer := operationOn(t, store, idem.AtLeastOnce, row.caller...), operationOn(t, store, idem.AtLeastOnce, row.resumer...)
				pay := bookFor(t, caller, c)
				bookFor(t, resumer, c)

				c.down.Store(true)
				_, _ = pay(ofTenant(t.Context(), "north"), firstCart)
				c.down.Store(false)
				resumeFor(t, resumer, time.Minute)
				if record := cartRecord(t, caller, row.want); row.resumer == nil && row.caller != nil && record.Attempt != 1 {
					t.Errorf("the call has run %d times, want no run without its values", record.Attempt)
				}

				if got, err := pay(ofTenant(t.Context(), "north"), firstCart); got != "north" {
					t.Errorf("the retry got %q, %v, want north", got, err)
				}
				c.wantOneCharge(t)
			})
		})
	}
}
