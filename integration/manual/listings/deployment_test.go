package listings_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// See "Stores and guarantees" in deploy-a-change.md. Each attempt reaches another version, and only
// the last one is late.
func TestRerunWindowProtectsALateRetryOnlyIfDeployedAsTheGuideSays(t *testing.T) {
	t.Parallel()
	type version = []idem.OperationOption
	var (
		original      = version{}
		withRetention = version{idem.WithRetention(30 * 24 * time.Hour)}
		withWindow    = version{idem.WithRetention(30 * 24 * time.Hour), idem.WithRerunWindow(23 * time.Hour)}
	)
	for name, c := range map[string]struct {
		early       []version
		late        version
		wantCharges int
	}{
		"an old process has the default retention": {[]version{withWindow, original}, withWindow, 2},
		"the retention was deployed first":         {[]version{withWindow, withRetention}, withWindow, 1},
		"the call failed before the window":        {[]version{withRetention}, withWindow, 2},
		"that call was retried within a day":       {[]version{withRetention, withWindow}, withWindow, 1},
		"the window was removed":                   {[]version{withWindow}, withRetention, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, provider := stores.Memory(t), new(forgetful.Provider)
				chargeAndLoseTheReply := func(ctx context.Context) error {
					_, _ = chargeWithStepKey(provider)(ctx)
					return forgetful.ErrTimeout
				}
				attempt := func(v version) error {
					return idem.Do(t.Context(), "order-7", chargeAndLoseTheReply, idem.On(stores.Operation(t, "payments", store, idem.AtLeastOnce, v...)))
				}

				for _, v := range c.early {
					wantError(t, attempt(v), forgetful.ErrTimeout)
					time.Sleep(time.Hour)
				}
				time.Sleep(forgetful.LateRetry)
				_ = attempt(c.late)
				provider.WantCharges(t, c.wantCharges)
			})
		})
	}
}
