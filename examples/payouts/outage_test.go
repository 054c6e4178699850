package main

// These tests check the example itself, so leave them out of your copy.

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const outage = 15 * time.Second

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // hides the warnings about simulated faults
	payingProcess.Main(payUntilStopped)
	testenv.UseMemory()
	m.Run()
}

// troubledBank kills its caller a quarter of the way through a batch, and goes down halfway through. While
// it's down, searches fail, and every other request is paid without a reply.
type troubledBank struct {
	*fakeBank

	sellers int
	kill    func()

	mu                        sync.Mutex
	requests                  int
	downUntil                 time.Time
	lostRequests, lostReplies int
}

func (b *troubledBank) Send(ctx context.Context, reference string, payout Payout) (Transfer, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	if b.requests == b.sellers/2 {
		b.downUntil = time.Now().Add(outage)
	}
	isDown := time.Now().Before(b.downUntil)
	if isDown && b.requests%2 == 0 {
		b.lostRequests++
		return Transfer{}, errNoReply
	}

	transfer, err := b.fakeBank.Send(ctx, reference, payout)
	switch {
	case b.requests == b.sellers/4:
		b.kill()
	case !isDown:
		return transfer, err
	}
	b.lostReplies++
	return Transfer{}, errNoReply
}

func (b *troubledBank) Find(ctx context.Context, reference string) (Transfer, bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.downUntil) {
		return Transfer{}, false, errNoReply
	}
	return b.fakeBank.Find(ctx, reference)
}

func addSellers(t *testing.T, db *sqlx.DB, sellers int) {
	t.Helper()
	rows := make([]Payout, sellers)
	for i := range rows {
		rows[i] = Payout{ID: fmt.Sprint("payout-", i), Account: fmt.Sprint("seller-", i), Cents: 500}
	}
	db.MustExec(schema)
	testenv.Must(t, testenv.ErrorOf(db.NamedExec("INSERT INTO payouts (id, account, cents) VALUES (:id, :account, :cents)", rows)))
}

func countUnpaid(t *testing.T, db *sqlx.DB) (unpaid int) {
	t.Helper()
	testenv.Must(t, db.Get(&unpaid, "SELECT count(*) FROM payouts WHERE paid IS NOT TRUE"))
	return unpaid
}

// wantSettled checks that each seller was paid once, and that idem knows of it.
func wantSettled(t *testing.T, p *payer, b *troubledBank) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	t.Logf("%d requests and %d replies were lost", b.lostRequests, b.lostReplies)
	if b.lostRequests == 0 || b.lostReplies == 0 {
		t.Error("the outage must lose both requests and replies")
	}
	wantEachPaidOnce(t, p, b.fakeBank, b.sellers)
}

func wantEachPaidOnce(t *testing.T, p *payer, b *fakeBank, sellers int) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	paid := map[string][]Transfer{}
	for _, transfer := range b.transfers {
		paid[transfer.account] = append(paid[transfer.account], transfer.Transfer)
	}
	for i := range sellers {
		transfers := paid[fmt.Sprint("seller-", i)]
		result, err := p.payouts.ResultOf[Transfer](t.Context(), "pay out", fmt.Sprint("payout-", i))
		if len(transfers) != 1 || err != nil || result != transfers[0] {
			t.Errorf("seller %d: got the transfers %v and the result %v, %v, want one transfer as the result", i, transfers, result, err)
		}
	}
	if unpaid := countUnpaid(t, p.db); unpaid != 0 {
		t.Errorf("the table has %d unpaid rows, want none", unpaid)
	}
	for unknown, err := range p.payouts.Unknown(t.Context()) {
		testenv.Must(t, err)
		t.Errorf("%s is left for an operator", unknown.Key)
	}
}

// bankConnection is one process's connection to the bank, which sends nothing once the process is killed.
type bankConnection struct {
	bankClient

	isKilled atomic.Bool
}

func (c *bankConnection) Send(ctx context.Context, reference string, payout Payout) (Transfer, error) {
	if c.isKilled.Load() {
		return Transfer{}, errNoReply
	}
	return c.bankClient.Send(ctx, reference, payout)
}

// setUpApart is like setUp for a store that isn't in the same database as the payouts table.
func setUpApart(t *testing.T, p *payer, store driver.Driver) {
	t.Helper()
	setUpOnTable(t, p)
	p.payouts = stores.Operation(t, "payouts", store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("refused", ErrRefused))
	var err error
	p.pay, err = idem.Wrap(p.payouts, "pay out", idem.KeyOf(func(payout Payout) string { return payout.ID }), p.payOut,
		idem.UntilDone(), idem.WithInputFingerprint("Account", "Cents"))
	testenv.Must(t, err)
}

func setUpOnTable(t *testing.T, p *payer) {
	t.Helper()
	store, err := idemsql.Open(t.Context(), p.db)
	testenv.Must(t, err)
	testenv.Must(t, p.setUp(t.Context(), store))
}

func TestBatchIsPaidOnceThroughAnOutageAndAKill(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		ctx, db := t.Context(), sqlx.NewDb(bubbledb.New(t), "sqlite")
		b := &troubledBank{fakeBank: &fakeBank{searchLag: bank.SearchLag}, sellers: 40}
		addSellers(t, db, b.sellers)

		killedStore, killedClient := store.NewProcess(), &bankConnection{bankClient: b}
		b.kill = func() {
			killedStore.Kill()
			killedClient.isKilled.Store(true)
		}
		killed, restarted := &payer{db: db, client: killedClient}, &payer{db: db, client: b}
		setUpApart(t, killed, killedStore)
		setUpApart(t, restarted, store)

		if err := killed.payAll(ctx); err == nil {
			t.Error("the killed process began every payout")
		}
		testenv.Must(t, restarted.payAll(ctx))
		for range 8 {
			time.Sleep(4 * time.Minute)
			testenv.Must(t, restarted.payouts.ResumeOnce(ctx))
		}

		wantSettled(t, restarted, b)
		time.Sleep(2 * time.Hour) // until the killed process stops trying to reach the store
	})
}
