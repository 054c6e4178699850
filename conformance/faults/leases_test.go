package faults_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func claimOf(token byte) driver.ClaimParams {
	return driver.ClaimParams{
		Key: driver.Key{Scope: "s", ID: "k"}, Token: driver.Token{token}, Lease: time.Minute, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Format: 1,
	}
}

func TestKeyOfADeadProcessIsFreeAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		dying := faults.WithLapsedLeases(store)
		if res, err := dying.Claim(t.Context(), claimOf(1)); err != nil || res.LeaseLeft != time.Minute {
			t.Errorf("the claim returned %+v, %v; want a lease of a minute", res, err)
		}
		if res, err := dying.Renew(t.Context(), driver.RenewParams{Key: claimOf(1).Key, Token: driver.Token{1}, Lease: time.Hour}); err != nil || res.LeaseLeft != time.Hour {
			t.Errorf("the renewal returned %+v, %v; want a lease of an hour", res, err)
		}
		time.Sleep(time.Microsecond)
		if res, err := store.Claim(t.Context(), claimOf(2)); err != nil || !res.TookOver {
			t.Errorf("the next claim returned %+v, %v; want a takeover", res, err)
		}
	})
}

func TestLeaseIsRenewedEarlyAndKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		renewals := make(chan struct{}, 1000)
		d := leased{faults.Inject(faults.WithEarlyRenewals(store), func(c faults.Call) faults.CallFault {
			if c.Method == "Renew" {
				renewals <- struct{}{}
			}
			return faults.CallFault{}
		})}
		op, err := idem.New("payments", &d, idem.AtLeastOnce)
		testenv.Must(t, err)
		began := time.Now()
		err = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			for range 3 {
				<-renewals
			}
			return ctx.Err()
		}, idem.On(op))
		if took := time.Since(began); err != nil || took > time.Second {
			t.Errorf("the call returned %v after %v, want three renewals within a second", err, took)
		}
	})
}
