package tests_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

// dunning is an order whose debit fails after five days, and whose first card provider refuses connections.
type dunning struct {
	order        string
	debits       debits
	firstSent    time.Time
	first, other *bank
}

func (d *dunning) deploy(t *testing.T, store driver.Driver) *service {
	t.Helper()
	cards := orIfWithdrawn(d.first.sending("charge", turnedAway), d.other.lookup("backup", "provider"))
	s := deploy(t, store, inOrder(afterDecline(d.debit, cards), step("save", succeeding)), idem.WithRerunWindow(window))
	s.order = d.order
	return s
}

// debit lets a search find the request by its key too, as it must after a crash.
func (d *dunning) debit(ctx context.Context) error {
	send := func(context.Context, string) (bool, error) {
		d.debits.update(func() {
			if d.debits.sends == 0 || time.Since(d.firstSent) > day { // otherwise, the provider recognizes the key
				d.debits.sends++
				d.firstSent = time.Now()
			}
		})
		return false, &idem.Waiting{ID: "debit-1"}
	}
	find := func(context.Context, string) (_, found bool, err error) {
		d.debits.update(func() {
			if found = d.debits.sends > 0; d.debits.hasEnded {
				err = d.debits.result
			} else if found {
				err = &idem.Waiting{ID: "debit-1"}
			}
		})
		return false, found, err
	}
	_, err := idem.StepWithLookup(ctx, "debit", d.other.provider("provider"), send, find)
	return err
}

// The history has three kinds of run, which send the debit, ask about it, and fall back. Each is killed at each of its requests.
func TestKillAtAnyRequestOfADebitThatFallsBackTwicePaysOnce(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it plays a week for each request")
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		for killedOn, stage := range []string{"sends", "asks", "falls back"} {
			for n, isKilled := 1, true; isKilled; n++ {
				d := &dunning{order: fmt.Sprint(stage, ", kill at ", n), first: newCardProvider(healthy), other: newCardProvider(healthy)}
				s, doomed := d.deploy(t, store), store.NewProcess()
				dying := d.deploy(t, doomed)
				for today, runOfDay := range []int{0, -1, -1, 1, -1, -1, -1, 2} {
					if today == 7 {
						d.debits.end(errDeclined)
					}
					if runOfDay == killedOn {
						doomed.KillAtRequest(n)
						dying.pay()
						isKilled = doomed.IsKilled()
						time.Sleep(2 * time.Hour)
					}
					s.pay()
					time.Sleep(18 * time.Hour)
				}

				// A crash inside the first card's step may have reached that provider, so the order has to wait for it.
				got, mayWait := s.pay(), isKilled && stage == "falls back" && d.other.payments == 0
				if isPaidOnce := got == paid && d.other.payments == 1; !isPaidOnce && (!mayWait || got == failed || got == paid) {
					t.Errorf("%s: the order is %q, after %d payments", d.order, got, d.other.payments)
				}
				d.debits.wantOneRequest(t)
			}
		}
	})
}
