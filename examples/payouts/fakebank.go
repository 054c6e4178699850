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

// fakeBank stands in for your bank's client. It pays every request, except to the account "closed".
type fakeBank struct {
	searchLag time.Duration

	mu        sync.Mutex
	transfers []fakeTransfer
}

type fakeTransfer struct {
	Transfer

	reference, account string
	visibleAt          time.Time
}

func (b *fakeBank) Send(_ context.Context, reference string, payout Payout) (Transfer, error) {
	if payout.Account == "closed" {
		return Transfer{}, ErrRefused
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	transfer := Transfer{ID: fmt.Sprint("tr_", len(b.transfers)+1)}
	b.transfers = append(b.transfers, fakeTransfer{transfer, reference, payout.Account, time.Now().Add(b.searchLag)})
	return transfer, nil
}

func (b *fakeBank) Find(_ context.Context, reference string) (Transfer, bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, transfer := range b.transfers {
		if transfer.reference == reference && !time.Now().Before(transfer.visibleAt) {
			return transfer.Transfer, true, nil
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
