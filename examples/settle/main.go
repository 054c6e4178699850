// Command settle stages a provider's outage, and then settles the unknown payouts from the
// provider's export.
//
//	go run ./examples/settle
//
// Copy settle.go into your own program, and adapt the block at its top. Behind the gateway, use
// settle.py instead. See docs/how-to/settle-an-unknown-outcome.md.
package main

import (
	"context"
	"log"
	"strings"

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

// run settles two payouts that went through. It leaves a third, which isn't in the export, because
// its request may still be in flight.
func run(ctx context.Context) (map[string]int, error) {
	store, err := idemmemory.New()
	if err != nil {
		return nil, err
	}
	bank, rows := new(provider), new(table)
	s, err := newService(store, bank, rows)
	if err != nil {
		return nil, err
	}

	for tenant, outage := range map[string]outage{"acme": losesResponses, "globex": losesResponses, "initech": losesRequests} {
		bank.setOutage(outage)
		if _, err := s.payOut(ctx, Payout{Tenant: tenant, Key: "po-1", Cents: 500}); err != nil {
			log.Printf("%s's payout failed: %v", tenant, err)
		}
	}

	export, err := ReadExport(strings.NewReader(bank.exportCSV())) // yours would read a file from os.Open
	if err != nil {
		return nil, err
	}
	settler := Settler{Payouts: s.payouts, CreatedAt: rows.createdAt, UpdateRow: rows.updateRow, Apply: true}
	return settler.Settle(ctx, export)
}
