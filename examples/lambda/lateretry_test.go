//go:build unix

package main

import (
	"context"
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
func TestLateRedriveDoesNotChargeAgain(t *testing.T) {
	provider := &forgetfulProvider{fault: failsAfterCharge}
	provider.install(t)
	synctest.Test(t, func(t *testing.T) {
		s := &service{providerURL: "http://provider.test"}
		payments, err := newPayments(stores.Memory(t))
		testenv.Must(t, err)
		o := order{ID: "order-7", Account: troubledAccount, Cents: 500}
		deliver := func() error {
			return idem.Do(t.Context(), o.ID, func(ctx context.Context) error { return s.charge(ctx, o) }, idem.On(payments))
		}

		if deliver() == nil {
			t.Fatal("got no error, want the provider's failure")
		}
		time.Sleep(3 * 24 * time.Hour)
		provider.repair()
		if err := deliver(); !errors.Is(err, errKeyTooOld) {
			t.Errorf("got %v, want %v", err, errKeyTooOld)
		}
	})
	if got := provider.chargesOf(troubledAccount); got != 1 {
		t.Errorf("the provider made %d charges, want 1", got)
	}
}
