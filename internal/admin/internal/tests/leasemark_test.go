package tests_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// On a durable store, a claim under AtMostOnce or PolicyHold has its lease where others have a rerun window.

func TestRunningCallShowsAWindowOnlyIfItHasOne(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		guarantee idem.Guarantee
		option    idem.OperationOption
		want      time.Duration
	}{
		"AtMostOnce": {idem.AtMostOnce, idem.WithLeaseTTL(time.Hour), 0},
		"PolicyHold": {idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold), 0},
		"a window":   {idem.AtLeastOnce, idem.WithRerunWindow(time.Hour), time.Hour},
	} {
		d := spy.New(t)
		var running admin.Record
		testenv.Must(t, idem.Do(t.Context(), "order-7", func(context.Context) error {
			running = show(t, admin.New(d, ignore), "order-7")
			return nil
		}, idem.On(stores.Operation(t, "payments", d, c.guarantee, c.option))))

		if got := max(running.WindowEnd.Sub(running.Began), 0); got.Round(time.Second) != c.want {
			t.Errorf("%s: the window ends %v after the call began, want %v", name, got, c.want)
		}
	}
}

func TestLateReleaseUnderAtMostOnceSaysNothingAboutAProvidersKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		owner := callstate.ParseOwner("web-1").WithWindow(time.Minute).String()
		c := claim(t, d, "order-7", driver.ClaimParams{Owner: owner, Lease: time.Minute, OnLapse: driver.Uncertain, Guarantee: driver.AtMostOnce})
		time.Sleep(2 * time.Minute)
		testenv.Must(t, testenv.ErrorOf(d.Release(t.Context(), driver.ReleaseParams{Key: c.Key, Token: c.Token, KeepOwner: true, Keep: time.Hour})))

		if r := show(t, s, "order-7"); r.Status != admin.Unknown || r.MayBeForgottenByProvider() {
			t.Errorf("got the status %q, because %s; want an unknown outcome without advice about a key", r.Status, r.Advise().Meaning)
		}
	})
}
