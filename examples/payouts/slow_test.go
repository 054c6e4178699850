package main

// These tests check the example itself, so leave them out of your copy.

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// flakyBank counts its searches, and can go down.
type flakyBank struct {
	*fakeBank

	isDown, paysWhileDown atomic.Bool
	searches              atomic.Int64
}

func (b *flakyBank) Send(ctx context.Context, reference string, payout Payout) (Transfer, error) {
	if !b.isDown.Load() {
		return b.fakeBank.Send(ctx, reference, payout)
	}
	if b.paysWhileDown.Load() {
		_, _ = b.fakeBank.Send(ctx, reference, payout)
	}
	return Transfer{}, errNoReply
}

func (b *flakyBank) Find(ctx context.Context, reference string) (Transfer, bool, error) {
	b.searches.Add(1)
	if b.isDown.Load() {
		return Transfer{}, false, errNoReply
	}
	return b.fakeBank.Find(ctx, reference)
}

// startPaying runs the batch and Resume for one seller, as main does, on the bubble's clock.
func startPaying(t *testing.T, b bankClient, prepare string) (p *payer, stop func()) {
	t.Helper()
	p = &payer{db: sqlx.NewDb(bubbledb.New(t), "sqlite"), client: b}
	addSellers(t, p.db, 1)
	p.db.MustExec(prepare)
	setUpApart(t, p, stores.Memory(t)) // Resume would query SQLite 100,000 times

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { p.payEveryMinute(ctx) })
	running.Go(func() {
		if err := p.payouts.Resume(ctx); err != nil {
			t.Error(err)
		}
	})
	return p, func() {
		cancel()
		running.Wait()
		testenv.Must(t, p.payouts.Drain(t.Context()))
	}
}

func TestPayoutEndsWithinTenMinutesOfTheEndOfA26HourOutage(t *testing.T) {
	t.Parallel()
	const breakTable = "CREATE TRIGGER broken BEFORE UPDATE ON payouts BEGIN SELECT RAISE(ABORT, 'disk full'); END"
	for name, c := range map[string]struct {
		prepare                   string
		isBankDown, paysWhileDown bool
	}{
		"bank":                     {isBankDown: true},
		"bank, after a lost reply": {isBankDown: true, paysWhileDown: true},
		"table":                    {prepare: breakTable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := &flakyBank{fakeBank: &fakeBank{searchLag: bank.SearchLag}}
				b.isDown.Store(c.isBankDown)
				b.paysWhileDown.Store(c.paysWhileDown)
				p, stop := startPaying(t, b, c.prepare)

				time.Sleep(26*time.Hour + time.Second)
				if countUnpaid(t, p.db) != 1 {
					t.Error("the payout ended during the outage")
				}
				b.isDown.Store(false)
				p.db.MustExec("DROP TRIGGER IF EXISTS broken")
				time.Sleep(10 * time.Minute)
				stop()
				wantEachPaidOnce(t, p, b.fakeBank, 1)
			})
		})
	}
}

func TestPayoutInTransitIsSentOnceAndNeverNeedsAnOperator(t *testing.T) {
	t.Parallel()
	for account, wantErr := range map[string]error{"ann": nil, "frozen": ErrRefused} {
		t.Run(account, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := &flakyBank{fakeBank: &fakeBank{searchLag: bank.SearchLag, transitTime: 30 * time.Hour}}
				p, stop := startPaying(t, b, "UPDATE payouts SET account = '"+account+"'")
				for range 31 {
					time.Sleep(time.Hour + time.Second)
					for unknown, err := range p.payouts.Unknown(t.Context()) {
						t.Errorf("%s is left for an operator (%v)", unknown.Key, err)
					}
				}
				stop()

				var paid bool
				testenv.Must(t, p.db.Get(&paid, "SELECT paid FROM payouts"))
				if _, err := p.payouts.ResultOf[Transfer](t.Context(), "pay out", "payout-0"); !errors.Is(err, wantErr) || paid != (wantErr == nil) {
					t.Errorf("got %v, and paid is %t; want %v", err, paid, wantErr)
				}
				if len(b.transfers) != 1 || b.searches.Load() > 100 {
					t.Errorf("got %d transfers and %d searches, want one transfer, and hourly searches after the first hour", len(b.transfers), b.searches.Load())
				}
			})
		})
	}
}
