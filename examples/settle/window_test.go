package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestPayoutsThatNoOneRetriedAreSettledAfterTheirRerunWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		in := &incident{store: stores.Memory(t), bank: new(provider), rows: new(table)}
		var err error
		in.service, err = newServiceUnder(idem.AtLeastOnce, in.store, in.bank, in.rows,
			idem.WithRerunWindow(23*time.Hour), idem.WithRetention(30*24*time.Hour))
		testenv.Must(t, err)
		friday := time.Now()
		in.timeOut(t, Payout{"acme", "po-1", 500}, losesResponses)
		in.timeOut(t, Payout{"globex", "po-1", maxCents + 1}, losesResponses)
		in.timeOut(t, Payout{"initech", "po-1", 500}, losesRequests)
		time.Sleep(3 * 24 * time.Hour)

		settler := Settler{Payouts: in.payouts, CreatedAt: in.rows.createdAt, UpdateRow: in.rows.updateRow}
		export := in.bank.export()
		export.From = friday.Add(-time.Hour)
		decisions, err := settler.decideAll(t.Context(), export)
		testenv.Must(t, err)
		expiry := friday.Add(30 * 24 * time.Hour).UTC().Format(time.RFC3339)
		for i := range decisions {
			if got := settler.expiryWarning(&decisions[i]); !strings.Contains(got, expiry) {
				t.Errorf("a dry run logs %q, want the time %s", got, expiry)
			}
		}

		settler.Apply = true
		wantCounts(t, settler, export, map[string]int{"paid": 1, "declined": 1, "not run": 1})
		wantCounts(t, settler, export, map[string]int{})
		in.wantAllSettled(t)
	})
}
