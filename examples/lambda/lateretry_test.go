//go:build unix

package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// TestQueueDoublesNoChargeAndLosesNoMessage covers this through SQS and DynamoDB, but is too slow
// for every change.
//
//nolint:paralleltest // replaces the default HTTP transport
func TestLateRedriveChargesOnce(t *testing.T) {
	for _, fault := range []chargeFault{fails, failsAfterCharge} {
		provider := &forgetfulProvider{fault: fault}
		provider.install(t)
		synctest.Test(t, func(t *testing.T) {
			s := &service{providerURL: "http://provider.test"}
			payments, err := newPayments(stores.Memory(t))
			testenv.Must(t, err)
			charge, err := idem.Wrap(payments, "charge", idem.KeyOf(order.key), s.charge, idem.UntilDone(), idem.WithInputFingerprint())
			testenv.Must(t, err)
			o := order{ID: "order-7", Account: troubledAccount, Cents: 500}

			if _, err := charge(t.Context(), o); !errors.Is(err, idem.ErrPending) {
				t.Fatalf("got %v, want %v", err, idem.ErrPending)
			}
			time.Sleep(3 * 24 * time.Hour)
			provider.repair()
			for range 2 {
				testenv.Must(t, payments.ResumeOnce(t.Context()))
				time.Sleep(2 * time.Hour)
			}
			testenv.Must(t, testenv.ErrorOf(charge(t.Context(), o)))
		})
		if got := provider.chargesOf(troubledAccount); got != 1 {
			t.Errorf("the provider made %d charges, want 1", got)
		}
	}
}
