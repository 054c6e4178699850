package main

// These tests check the example itself, so leave them out of your copy.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// wantEnded checks that the order has its outcome in both the store and the table, and that no operator is needed.
func (s *story) wantEnded(isDeclined bool) {
	s.t.Helper()
	wantErr, want := error(nil), "charged 1, paid"
	if isDeclined {
		wantErr, want = ErrDeclined, "charged 0, declined"
	}
	_, err := s.status(s.t.Context(), annsOrder)
	if got := fmt.Sprintf("charged %d, %s", s.bank.charges(annsOrder.ID), savedState(s.t, s.db, annsOrder.ID)); got != want || !errors.Is(err, wantErr) {
		s.t.Errorf("got %s, and %v; want %s, and %v", got, err, want, wantErr)
	}
	for unknown, err := range s.payments.Unknown(s.t.Context()) {
		s.t.Errorf("%s is left for an operator (%v)", unknown.Key, err)
	}
}

// runResume runs Resume for the given time.
func (s *story) runResume(d time.Duration) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	defer cancel()
	testenv.Must(s.t, s.payments.Resume(ctx))
	testenv.Must(s.t, s.payments.Drain(s.t.Context()))
}

// keepRecordsInMemory leaves only the save step's transaction on the orders' database.
func (s *story) keepRecordsInMemory() {
	s.t.Helper()
	s.payments = stores.Operation(s.t, "payments", stores.Memory(s.t), idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("declined", ErrDeclined))
	s.pay = wrapCharge(s.payments, s.charge)
}

func wrapCharge(payments *idem.Operation, charge payFunc) payFunc {
	return must(idem.Wrap(payments, "charge", idem.KeyOf(func(o Order) string { return o.ID }), charge,
		idem.UntilDone(), idem.WithInputFingerprint("Customer", "Cents")))
}

func TestChargeEndsWithinTenMinutesOfTheEndOfA26HourOutage(t *testing.T) {
	t.Parallel()
	providerFails := func(s *story) func() {
		s.bank.isDown = true
		return func() { s.bank.set(func() { s.bank.isDown = false }) }
	}
	tableFails := func(s *story) func() {
		s.exec(breakTable)
		return func() { s.exec(repairTable) }
	}
	for name, c := range map[string]struct {
		fail                   func(*story) (repair func())
		losesReply, isDeclined bool
	}{
		"provider":                     {fail: providerFails},
		"provider, after a lost reply": {fail: providerFails, losesReply: true},
		"table, after a charge":        {fail: tableFails},
		"table, after a decline":       {fail: tableFails, isDeclined: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newStory(t)
				s.keepRecordsInMemory() // Resume would query SQLite 100,000 times
				s.bank.declines[annsOrder.ID] = c.isDeclined
				if c.losesReply {
					s.clickWithoutReply()
				}
				repair := c.fail(s)
				s.click()

				var repairing sync.WaitGroup
				repairing.Go(func() { time.Sleep(26 * time.Hour); repair() })
				s.runResume(26*time.Hour + 10*time.Minute)
				repairing.Wait()
				s.wantEnded(c.isDeclined)
			})
		})
	}
}

// releaseWithPlainSave returns the same service as it was when it saved in an ordinary step.
func (s *story) releaseWithPlainSave() version {
	payments := stores.Operation(s.t, "payments", s.payments.Driver(), idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("declined", ErrDeclined))
	return version{payments, wrapCharge(payments, func(ctx context.Context, order Order) (Receipt, error) {
		receipt, err := chargeWithLookup(s.client)(ctx, order)
		if err != nil && !errors.Is(err, ErrDeclined) {
			return Receipt{}, err
		}
		_, saveErr := idem.Step(ctx, "save", func(ctx context.Context) (bool, error) {
			return true, testenv.ErrorOf(s.db.ExecContext(ctx, "UPDATE orders SET paid = $1 WHERE id = $2", err == nil, order.ID))
		})
		return receipt, cmp.Or(saveErr, err)
	})}
}

// See "Save with StepOn" in deploy-a-change.md.
func TestUnsavedOrderCrossesTheDeploymentOfStepOn(t *testing.T) {
	t.Parallel()
	// The table is down for the first two runs, and the last one finishes the order.
	for name, c := range map[string]struct {
		releases string
		pause    time.Duration
	}{
		"rollout":                        {"old old new", time.Hour},
		"side by side":                   {"new old new", time.Hour},
		"rollback":                       {"new new old", time.Hour},
		"rollout after the window":       {"old new new", 3 * day},
		"side by side after the window":  {"new old new", 3 * day},
		"order that awaited an operator": {"old old new", 3 * day},
	} {
		for _, isDeclined := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/declined: ", isDeclined), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					s := newStory(t)
					versions := map[string]version{"old": s.releaseWithPlainSave(), "new": {s.payments, s.pay}}
					var first, second, last string
					must(fmt.Sscan(c.releases, &first, &second, &last))
					resume := func(release string, pause time.Duration) {
						time.Sleep(pause)
						testenv.Must(t, versions[release].payments.ResumeOnce(t.Context()))
					}

					s.bank.declines[annsOrder.ID] = isDeclined
					s.exec(breakTable)
					if _, err := versions[first].pay(t.Context(), annsOrder); !errors.Is(err, idem.ErrPending) {
						t.Fatalf("got %v, want a pending payment", err)
					}
					resume(second, c.pause)
					resume(second, time.Hour)
					s.exec(repairTable)
					resume(last, time.Hour+time.Minute)
					s.wantEnded(isDeclined)
				})
			})
		}
	}
}
