package main

// These tests check the example itself, so leave them out of your copy.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var (
	anns   = Order{ID: "order-7", Customer: "ann", Cents: 900}
	edited = Order{ID: "order-7", Customer: "ann", Cents: 1900}
	bobs   = Order{ID: "order-7", Customer: "bob", Cents: 900}
	guests = Order{ID: "order-7", Customer: "guest-41", Cents: 900}
)

func (w *world) click(order Order) { w.told = append(w.told, w.replica.click(w.t.Context(), order)) }

func (w *world) closeTabAfter(d time.Duration) {
	ctx, cancel := context.WithCancel(w.t.Context())
	time.AfterFunc(d, cancel)
	w.replica.click(ctx, anns)
}

// loseReply has the provider receive the order, lose its reply, and then stay down.
func (w *world) loseReply(order Order, outage time.Duration) {
	w.bank.set(func(b *bank) { b.losesReplies = 1 })
	time.AfterFunc(time.Second/2, func() { w.bank.set(func(b *bank) { b.downUntil = time.Now().Add(outage) }) })
	w.click(order)
}

func (w *world) restartAfter(pause time.Duration) {
	w.t.Helper()
	grace, cancel := context.WithTimeout(w.t.Context(), drainTimeout)
	defer cancel()
	w.replica.stopJobs()
	testenv.Must(w.t, w.replica.payments.Drain(grace))
	time.Sleep(pause)
	w.replica = w.start()
}

func (w *world) record(outcome idem.Outcome) {
	w.t.Helper()
	testenv.Must(w.t, w.replica.payments.Resolve(w.t.Context(), "charge-"+anns.ID, outcome, idem.WithScope(anns.Customer)))
}

// correct replaces the charge's outcome, as "idem resolve --replace" does.
func (w *world) correct(outcome idem.Outcome) {
	w.t.Helper()
	key, scope := "charge-"+anns.ID, idem.WithScope(anns.Customer)
	record, _, err := w.replica.payments.Inspect(w.t.Context(), key, scope)
	testenv.Must(w.t, err)
	testenv.Must(w.t, w.replica.payments.Correct(w.t.Context(), key, outcome, scope, idem.IfUnchanged(record)))
}

// killWhileDraining shuts down under a supervisor that allows less time than Drain needs.
func (w *world) killWhileDraining(allowed time.Duration) {
	w.t.Helper()
	grace, cancel := context.WithTimeout(w.t.Context(), drainTimeout)
	defer cancel()
	began, dying := time.Now(), w.replica
	time.AfterFunc(allowed, dying.crash)
	dying.stopJobs()
	_ = dying.payments.Drain(grace) // a killed process never sees the result
	if took := time.Since(began); took <= allowed {
		w.t.Fatalf("Drain returned after %v, before the process was killed", took)
	}
}

// chargeWithoutJob loses the reply to a charge from before the shop had the job.
func (w *world) chargeWithoutJob() {
	w.t.Helper()
	w.bank.set(func(b *bank) { b.losesReplies = 1 })
	_, err := w.startWithoutJob().pay(w.t.Context(), anns)
	testenv.WantMessage(w.t, err, errNoReply.Error())
}

// keepJobBusyForTwoAttempts makes the job wait for an attempt that fails just before its timeout,
// and then hang in its own. A click races its job to charge first, so that attempt begins earlier.
func (w *world) keepJobBusyForTwoAttempts() {
	w.bank.set(func(b *bank) { b.losesReplies, b.lossDelay, b.delay = 1, timeout-time.Second, time.Hour })
	r := w.replica
	go func() { _, _ = chargeOrder(w.t.Context(), r.payments, r.charge, anns) }()
	synctest.Wait()
	go w.closeTabAfter(time.Second / 2)
	time.Sleep(time.Second)
}

func editAfter(d time.Duration) func(*world) {
	return func(w *world) { w.loseReply(anns, d); time.Sleep(d); w.click(edited) }
}

func retryAfterOutage(d time.Duration) func(*world) {
	return func(w *world) { w.loseReply(anns, d); time.Sleep(d + time.Hour); w.click(anns) }
}

func recordAfterOutage(outcome idem.Outcome) func(*world) {
	return func(w *world) { w.loseReply(anns, 3*day); time.Sleep(3 * day); w.record(outcome) }
}

// Each result lists what the customer was told, what the provider charged, and the order's status
// two days later. "Reported" means that a warning or an error was logged on the second of those
// days, and "interrupted" that a request was canceled.
var scenarios = []struct {
	name string
	play func(*world)
	want string
}{
	{"tab closed during the charge", func(w *world) {
		w.bank.set(func(b *bank) { b.delay = 10 * time.Second })
		w.closeTabAfter(time.Second)
	}, "told [], charged [900], paid"},
	{"tab closed after a lost reply", func(w *world) { w.loseReply(anns, time.Minute) }, "told [pending], charged [900], paid"},
	{"guest signs in after a lost reply", func(w *world) {
		w.loseReply(guests, time.Minute)
		time.Sleep(2 * time.Minute)
		w.click(anns)
	}, "told [pending changed], charged [900], paid"},
	{"guest signs in after paying", func(w *world) { w.click(guests); w.click(anns) }, "told [paid changed], charged [900], paid"},
	{"edited after a minute", editAfter(time.Minute), "told [pending changed], charged [900], paid"},
	{"edited after 11 minutes", editAfter(11 * time.Minute), "told [pending changed], charged [900], paid"},
	{"two customers with one order ID", func(w *world) { w.click(anns); w.click(bobs) }, "told [paid changed], charged [900], paid"},
	{"provider down for an hour", retryAfterOutage(time.Hour), "told [pending paid], charged [900], paid"},
	{"provider down for 3 days", retryAfterOutage(3 * day), "told [pending pending], charged [900], pending, reported"},
	{"provider down for 35 days", retryAfterOutage(35 * day), "told [pending pending], charged [900], pending, reported"},
	{"paused for 35 days", func(w *world) {
		w.loseReply(anns, time.Hour)
		w.restartAfter(35 * day)
	}, "told [pending], charged [900], pending, reported"},
	{"paused for 35 days and retried", func(w *world) {
		w.loseReply(anns, time.Hour)
		w.restartAfter(35 * day)
		w.click(anns)
	}, "told [pending pending], charged [900], pending, reported"},
	{"paid order sent again after 35 days", func(w *world) {
		w.click(anns)
		time.Sleep(35 * day)
		w.click(anns)
	}, "told [paid paid], charged [900], paid"},
	{"operator records a success", recordAfterOutage(idem.Succeeded(Receipt{"charge-1", 900})), "told [pending], charged [900], paid"},
	{"operator records another amount", recordAfterOutage(idem.Succeeded(Receipt{"charge-1", 90})), "told [pending], charged [900], pending, reported"},
	{"operator replaces another amount with the order's", func(w *world) {
		recordAfterOutage(idem.Succeeded(Receipt{"charge-1", 90}))(w)
		time.Sleep(40 * day)
		w.click(anns)
		w.correct(idem.Succeeded(Receipt{"charge-1", 900}))
		w.click(anns)
	}, "told [pending pending paid], charged [900], paid"},
	{"operator erases a receipt's ID", func(w *world) {
		w.click(anns)
		time.Sleep(time.Minute)
		w.correct(idem.Succeeded(Receipt{Cents: 900}))
		time.Sleep(40 * day)
		w.click(anns)
	}, "told [paid paid], charged [900], paid"},
	{"operator records a failure", func(w *world) {
		w.bank.set(func(b *bank) { b.declines = true })
		recordAfterOutage(idem.Failed(errors.New("no charge")))(w)
	}, "told [pending], charged [], declined"},
	{"operator records a success on day 40", func(w *world) {
		w.loseReply(anns, 3*day)
		time.Sleep(40 * day)
		w.record(idem.Succeeded(Receipt{"charge-1", 900}))
	}, "told [pending], charged [900], paid"},
	{"provider's client panics in the job", func(w *world) {
		w.loseReply(anns, time.Minute)
		w.bank.set(func(b *bank) { b.panics = true })
	}, "told [pending], charged [900], pending, reported"},
	{"two replicas", func(w *world) {
		w.bank.set(func(b *bank) { b.losesReplies, b.delay = 1, 10*time.Second })
		var clicks sync.WaitGroup
		for _, r := range []*replica{w.replica, w.start(), w.start()} {
			clicks.Go(func() { r.click(w.t.Context(), anns) })
		}
		clicks.Wait()
	}, "told [], charged [900], paid"},
	{"retry after a decline", func(w *world) {
		w.bank.set(func(b *bank) { b.declines = true })
		w.click(anns)
		w.bank.set(func(b *bank) { b.declines = false })
		for _, d := range []time.Duration{0, 2 * day, 33 * day} {
			time.Sleep(d)
			w.click(anns)
		}
	}, "told [declined declined declined declined], charged [], declined"},
	{"customer leaves after an overload", func(w *world) {
		w.store.refuses.Store(true)
		w.click(anns)
		w.store.refuses.Store(false)
	}, "told [pending], charged [], pending"},
	{"customer leaves before the provider is reached", func(w *world) {
		w.bank.set(func(b *bank) { b.downUntil = time.Now().Add(time.Hour) })
		w.click(anns)
	}, "told [pending], charged [900], paid"},
	{"paused for 20 days after an overload", func(w *world) {
		w.store.refuses.Store(true)
		w.click(anns)
		w.store.refuses.Store(false)
		w.restartAfter(20 * day)
	}, "told [pending], charged [], pending"},
	{"shutdown during a charge", func(w *world) {
		w.bank.set(func(b *bank) { b.delay = time.Hour })
		go w.closeTabAfter(time.Minute)
		time.Sleep(time.Second)
		w.bank.set(func(b *bank) { b.delay = 0 })
		w.restartAfter(time.Minute)
	}, "told [], charged [900], paid"},
	{"upgrade with an order in flight", func(w *world) { w.chargeWithoutJob(); w.click(anns) }, "told [paid], charged [900], paid"},
	{"upgrade with an edited order in flight", func(w *world) {
		w.chargeWithoutJob()
		time.Sleep(11 * time.Minute)
		w.click(edited)
	}, "told [pending], charged [900], pending, reported"},
	{"shutdown while one attempt fails slowly and the next hangs", func(w *world) {
		w.keepJobBusyForTwoAttempts()
		w.restartAfter(time.Minute)
		w.bank.set(func(b *bank) { b.delay = 0 })
	}, "told [], charged [900], paid"},
	{"killed 30 seconds into a shutdown that needs longer", func(w *world) {
		w.keepJobBusyForTwoAttempts()
		w.killWhileDraining(30 * time.Second)
		w.bank.set(func(b *bank) { b.delay = 0 })
		w.replica = w.start()
	}, "told [], charged [900], paid"},
	{"operator records that it never ran", func(w *world) {
		w.bank.set(func(b *bank) { b.downUntil = time.Now().Add(2 * day) })
		w.click(anns)
		time.Sleep(3 * day)
		w.record(idem.NotRun())
	}, "told [pending], charged [900], paid"},
	{"save fails for 40 days", func(w *world) {
		w.savesFail.Store(true)
		w.click(anns)
		time.Sleep(40 * day)
		w.savesFail.Store(false)
	}, "told [paid], charged [900], paid"},
	{"save keeps failing", func(w *world) { w.savesFail.Store(true); w.click(anns) }, "told [paid], charged [900], pending, reported"},
	{"order lacks a field, and is corrected", func(w *world) {
		w.click(Order{ID: anns.ID, Cents: 900})
		w.click(Order{ID: anns.ID, Customer: "ann"})
		w.click(Order{Customer: "ann", Cents: 900})
		w.click(anns)
	}, "told [invalid invalid invalid paid], charged [900], paid"},
}

func TestEachOrderIsChargedOnceAndEndsSavedOrReported(t *testing.T) {
	t.Parallel()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				s.play(w)
				time.Sleep(day)
				problems := w.problemsDuring(day + jobInterval/2)

				w.bank.mu.Lock()
				defer w.bank.mu.Unlock()
				got := fmt.Sprintf("told %v, charged %v, %s", w.told, w.bank.charges, w.saved(anns.ID).result)
				if w.bank.interrupted {
					got += ", interrupted"
				}
				if len(problems) > 0 {
					got += ", reported"
				}
				if got != s.want {
					t.Errorf("got  %s\nwant %s", got, s.want)
				}
			})
		})
	}
}
