package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"
)

// samplePayouts has a payout for each of sampleBank's responses.
const samplePayouts = `INSERT INTO payouts (id, account, cents)
	VALUES ('payout-1', 'ann', 500), ('payout-2', 'closed', 700), ('payout-3', 'cy', 900) ON CONFLICT DO NOTHING`

var errNoReply = errors.New("the bank did not respond")

// fakeBank stands in for your bank's client. It pays every request, except to the account "closed", which it
// refuses, and the account "frozen", whose transfers come back.
type fakeBank struct {
	searchLag, transitTime time.Duration

	mu        sync.Mutex
	transfers []fakeTransfer
}

type fakeTransfer struct {
	Transfer

	reference, account   string
	visibleAt, arrivesAt time.Time
}

func (t fakeTransfer) status() string {
	switch {
	case time.Now().Before(t.arrivesAt):
		return "in_transit"
	case t.account == "frozen":
		return "returned"
	}
	return "paid"
}

func (b *fakeBank) Send(_ context.Context, reference string, payout Payout) (Transfer, error) {
	if payout.Account == "closed" {
		return Transfer{}, ErrRefused
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	id, now := fmt.Sprint("tr_", len(b.transfers)+1), time.Now()
	transfer := fakeTransfer{Transfer{id}, reference, payout.Account, now.Add(b.searchLag), now.Add(b.transitTime)}
	b.transfers = append(b.transfers, transfer)
	return transferOf(id, transfer.status())
}

func (b *fakeBank) Find(_ context.Context, reference string) (Transfer, bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, transfer := range b.transfers {
		if transfer.reference == reference && !time.Now().Before(transfer.visibleAt) {
			result, err := transferOf(transfer.ID, transfer.status())
			return result, true, err
		}
	}
	return Transfer{}, false, nil
}

// sampleBank logs each transfer, and loses its reply for payout-3.
type sampleBank struct{ *fakeBank }

func (b sampleBank) Send(ctx context.Context, reference string, payout Payout) (Transfer, error) {
	transfer, err := b.fakeBank.Send(ctx, reference, payout)
	if err == nil {
		log.Printf("the bank pays %d cents to %s", payout.Cents, payout.Account)
	}
	if payout.ID == "payout-3" {
		return Transfer{}, errNoReply
	}
	return transfer, err
}
