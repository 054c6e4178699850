package main

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestSettledStepLetsResumeSaveThePaymentWithoutAClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bank, rows := new(provider), new(table)
		s, err := newResumableService(stores.Memory(t), bank, rows, time.Hour)
		testenv.Must(t, err)
		start := time.Now()
		time.Sleep(time.Hour)
		paid, declined, lost := Payout{"acme", "paid", 500}, Payout{"acme", "declined", maxCents + 1}, Payout{"acme", "lost", 500}
		for p, o := range map[Payout]outage{paid: losesResponses, declined: losesResponses, lost: losesRequests} {
			bank.setOutage(o)
			if _, err := s.payOut(t.Context(), p); !errors.Is(err, idem.ErrPending) {
				t.Fatalf("got %v during the outage, want ErrPending", err)
			}
		}
		bank.setOutage(noOutage)
		time.Sleep(3 * 24 * time.Hour)
		resumeFor(t, s.payouts, time.Hour)

		settler := Settler{Payouts: s.payouts, Step: payStep, CreatedAt: firstRunOf, Apply: true}
		counts, err := settler.Settle(t.Context(), Export{From: start, Until: time.Now(), Payments: bank.export().Payments})
		if want := map[string]int{"paid": 1, "declined": 1, "not run": 1}; err != nil || !maps.Equal(counts, want) {
			t.Fatalf("got %v and %v, want %v", counts, err, want)
		}
		resumeFor(t, s.payouts, time.Minute)

		saved := 0
		for range rows.byReference.Range {
			saved++
		}
		if received := bank.export().Payments; saved != 2 || len(received) != 3 {
			t.Errorf("got %d saved payments and the requests %v, want 2 and one request for each payout", saved, received)
		}
		if _, err := s.payOut(t.Context(), declined); !errors.Is(err, ErrDeclined) {
			t.Errorf("the declined payout's retry received %v", err)
		}
	})
}
