package main

// These tests check the example itself, so leave them out of your copy.

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// waysToLeaveAnOrder are the states in which a service without the job can leave an order that it
// charged.
var waysToLeaveAnOrder = map[string]func(*world){
	"lost reply": (*world).chargeWithoutJob,
	"crash during the charge": func(w *world) {
		w.bank.set(func(b *bank) { b.delay = 2 * time.Second })
		old := w.startWithoutJob()
		time.AfterFunc(time.Second, old.crash)
		old.click(w.t.Context(), anns)
	},
	"crash before saving the order": func(w *world) { w.startWithoutJob().click(w.t.Context(), anns) },
}

func TestOrderFromBeforeTheJobIsChargedOnceIfItReturnsWithin30Days(t *testing.T) {
	t.Parallel()
	for way, leave := range waysToLeaveAnOrder {
		for _, pause := range []time.Duration{0, 11 * time.Minute, 22 * time.Hour, 25 * time.Hour, 30*day - time.Hour} {
			t.Run(fmt.Sprint(way, " and ", pause), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					leave(w)
					w.restartAfter(pause)
					w.click(anns)
					time.Sleep(time.Hour)
					w.restartAfter(70 * day) // outlasts any record that kept the old retention

					problems := w.problemsDuring(jobInterval + time.Minute)
					if got := w.bank.charged(); !slices.Equal(got, []int{anns.Cents}) {
						t.Errorf("charged %v, want [%d]", got, anns.Cents)
					}
					if got := w.saved(anns.ID).result; got != paid && len(problems) == 0 {
						t.Errorf("the order is %s, and nothing reports it", got)
					}
				})
			})
		}
	}
}

// The manual says to give an earlier order no job. This one's job couldn't use the stored result,
// so it would charge the new amount once that result expires.
func TestOrderFromBeforeTheJobIsNotChargedAgainIfItSkipsTheJob(t *testing.T) {
	t.Parallel()
	for way, leave := range waysToLeaveAnOrder {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				leave(w)
				time.Sleep(time.Hour)
				if _, err := chargeOrder(t.Context(), w.replica.payments, w.replica.charge, edited); statusAfter(err) != pending {
					t.Errorf("got %v for the edited order, want it to stay pending", err)
				}
				if _, err := chargeOrder(t.Context(), w.replica.payments, w.replica.charge, anns); statusAfter(err) == declined {
					t.Errorf("got %v for an order that was charged", err)
				}

				w.restartAfter(35 * day)
				time.Sleep(2 * jobInterval)
				if got := w.bank.charged(); !slices.Equal(got, []int{anns.Cents}) {
					t.Errorf("charged %v, want [%d]", got, anns.Cents)
				}
			})
		})
	}
}
