// Command settle stages a provider's outage, and then settles the unknown payouts from the
// provider's export. It's for a provider that has no search. If yours has one, use
// idem.StepWithLookup instead, as examples/charge and examples/payouts do.
//
//	go run ./examples/settle
//
// Copy settle.go into your own program, and adapt the block at its top. Behind the gateway, use
// settle.py instead. See docs/how-to/clear-an-outage.md.
package main

import (
	"context"
	"log"
	"strings"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

func main() {
	log.SetFlags(0)
	counts, err := run(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	log.Print(counts)
}

// rerunWindow would be about 23 hours in a real service.
const rerunWindow = 10 * time.Millisecond

// run settles two payouts that went through. It leaves a third, which isn't in the export, because
// its request may still be in flight.
func run(ctx context.Context) (map[string]int, error) {
	store, err := idemmemory.New()
	if err != nil {
		return nil, err
	}
	bank, rows := new(provider), new(table)
	s, err := newResumableService(store, bank, rows, rerunWindow)
	if err != nil {
		return nil, err
	}

	for tenant, outage := range map[string]outage{"acme": losesResponses, "globex": losesResponses, "initech": losesRequests} {
		bank.setOutage(outage)
		payout := Payout{Tenant: tenant, Key: "po-1", Cents: 500}
		_, _ = s.payOut(ctx, payout) // it times out
		time.Sleep(rerunWindow)
		if _, err := s.payOut(ctx, payout); err != nil {
			log.Printf("%s's retry came too late: %v", tenant, err)
		}
	}

	export, err := ReadExport(strings.NewReader(bank.exportCSV())) // yours would read a file from os.Open
	if err != nil {
		return nil, err
	}
	settler := Settler{Payouts: s.payouts, Step: payStep, CreatedAt: firstRunOf, Apply: true}
	counts, err := settler.Settle(ctx, export)
	if err != nil {
		return nil, err
	}

	bank.setOutage(noOutage)
	return counts, s.payouts.ResumeOnce(ctx) // your service's Resume does this, which saves the payments
}

// firstRunOf is right only for an operation that never had a reconciler; see [Settler].
func firstRunOf(_ context.Context, u idem.UnknownOutcome) (time.Time, error) { return u.ClaimedAt, nil }
