package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestResentReleaseRaisesNoAlertIfItsFunctionNeverStarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, seen := spy.New(t), new(notices)
		op := operationOn(t, withTraits{store, traits.NewHolder(traits.Traits{LimitsRequests: true})}, idem.AtLeastOnce, seen.observer())
		store.ClaimHooks = []spy.Hook{func(_ context.Context, do func() error) error {
			defer time.Sleep(defaultLease * 2 / 3) // so the lease has to be renewed first
			return do()
		}}
		store.RenewHook = spy.Fails
		store.ReleaseHook = func(_ context.Context, do func() error) error {
			_ = do()
			return driver.ErrLost // a duplicate claimed the key before the driver resent the release
		}
		wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrStore)
		seen.want(t, idem.NoticeNotRecorded, 0)
	})
}
