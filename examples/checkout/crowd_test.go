package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

var databases = []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB}

func TestRacingClicksAndEditsChargeOnceForTheTotalThatWasShown(t *testing.T) {
	t.Parallel()
	for _, name := range databases {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			db, mock := openDatabase(t, name), stripemock.New()
			replicas := []*shop{openService(t, db, mock, &mailbox{}).shop, openService(t, db, mock, &mailbox{}).shop}
			for i := range 5 {
				id := fmt.Sprint("order-", i)
				db.MustExec(db.Rebind("INSERT INTO orders (id, cents) VALUES (?, 900)"), id)
				race(t, replicas, id, stripemock.EmptyCard, stripemock.EmptyCard)
				race(t, replicas, id, stripemock.EmptyCard, stripemock.GoodCard)
				race(t, replicas, id, stripemock.GoodCard, stripemock.GoodCard)

				// If an edit won the last race, the customer confirms its total.
				page, err := replicas[0].finish(t.Context(), id)
				testenv.Must(t, err)
				order, err := replicas[0].pay(t.Context(), id, page.Version, cardFor(stripemock.GoodCard, page, 0))
				testenv.Must(t, err)

				charges := paymentsAt(mock, func(intent *stripemock.Intent) bool { return isCharge(intent) && strings.Contains(intent.Method, id) })
				if len(charges) != 1 || order.Status != "paid" || order.Charge != charges[0].ID || order.Cents != charges[0].Amount {
					t.Fatalf("the order is %+v with the charges %+v, want it paid by one", order, charges)
				}
				if shown := fmt.Sprintf(" showing %d ", order.Cents); !strings.Contains(charges[0].Method, shown) {
					t.Errorf("%d cents were charged to %q, want the total on that page", order.Cents, charges[0].Method)
				}
			}
		})
	}
}

func TestRacingWebhooksRefundsAndReceiptsTakeEffectOnce(t *testing.T) {
	t.Parallel()
	for _, name := range databases {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			ctx, db, mock, emails := t.Context(), openDatabase(t, name), stripemock.New(), &mailbox{}
			replicas := []*service{openService(t, db, mock, emails), openService(t, db, mock, emails)}
			db.MustExec(db.Rebind("INSERT INTO orders (id, cents) VALUES (?, 900)"), orderID)

			// Only the webhook can finish this payment.
			if _, err := replicas[0].shop.pay(ctx, orderID, 1, stripemock.ChargedThen500); err == nil {
				t.Fatal("pay succeeded, want Stripe's 500")
			}
			event := mock.TakeEvents()[0]
			runTogether([]func(){
				func() { event.Deliver(ctx, replicas[0].webhookHandler) },
				func() { event.Deliver(ctx, replicas[1].webhookHandler) },
			})
			for _, s := range replicas {
				testenv.Must(t, s.drain(ctx))
			}

			// Any two of these amounts exceed what's left, so each round has one winner.
			for round, amounts := range [][]int64{{500, 600}, {250, 260}} {
				var requests []func()
				for _, s := range replicas {
					for _, cents := range amounts {
						requests = append(requests, func() { _, _ = s.refunds.refund(ctx, orderID, round+1, cents) })
					}
					requests = append(requests, func() { _ = s.refunds.finishPending(ctx) }, func() { _ = s.receipts.sendDue(ctx) })
				}
				runTogether(requests)
				testenv.Must(t, replicas[0].refunds.finishPending(ctx))
			}

			form, err := replicas[0].refunds.form(ctx, orderID)
			testenv.Must(t, err)
			made := refundsOf(mock, form.order.Charge)
			if len(made) != 2 || form.Number != 3 || form.Remaining != 900-made[0].Amount-made[1].Amount || refusedExcessRefund(mock) {
				t.Errorf("the form is %+v and Stripe made %+v, want the same two refunds and no request for more", form, made)
			}
			if got := emails.received(orderID); len(got) != 1 {
				t.Errorf("the customer received the receipts %q, want one", got)
			}
		})
	}
}

func openService(t *testing.T, db *sqlx.DB, mock *stripemock.Stripe, emails *mailbox) *service {
	t.Helper()
	store, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	s, err := newService(db, store, stripemock.NewClient(mock, 0), stripemock.WebhookSecret, emails.send)
	testenv.Must(t, err)
	return s
}

// race double-clicks with each card on the same page, while another tab edits the order and the job
// runs.
func race(t *testing.T, replicas []*shop, id string, cards ...string) {
	t.Helper()
	page, err := replicas[0].finish(t.Context(), id)
	testenv.Must(t, err)

	// A duplicate may give up waiting on a slow machine, so only the order's final state counts.
	var requests []func()
	for _, s := range replicas {
		for tab, card := range cards {
			requests = append(requests, func() { _, _ = s.pay(t.Context(), id, page.Version, cardFor(card, page, tab)) })
		}
		requests = append(requests, func() { _ = s.finishPending(t.Context()) })
	}
	requests = append(requests, func() {
		if err := replicas[0].edit(t.Context(), id, page.Cents+100); err != nil && !errors.Is(err, errFrozen) {
			t.Error(err)
		}
	})

	runTogether(requests)
}

func runTogether(requests []func()) {
	var wg sync.WaitGroup
	for _, i := range rand.Perm(len(requests)) {
		wg.Go(requests[i])
	}
	wg.Wait()
}

// cardFor returns a new card, whose name records the page where the customer entered it.
func cardFor(kind string, page Order, tab int) string {
	return fmt.Sprintf("%s#%s version %d showing %d in tab %d", kind, page.ID, page.Version, page.Cents, tab)
}

// openDatabase returns a database of its own, with the shop's tables.
func openDatabase(t *testing.T, name testenv.Name) *sqlx.DB {
	t.Helper()
	var db *sqlx.DB
	switch name {
	case testenv.Postgres:
		return sqlx.NewDb(crowd.Postgres(t, strings.Join(migrations, ";")), "pgx")
	case testenv.SQLite:
		db = sqlx.NewDb(bubbledb.New(t), "sqlite")
	default:
		config, err := mysql.ParseDSN(testenv.Backend(t, name))
		testenv.Must(t, err)
		admin := sqlx.MustOpen("mysql", config.FormatDSN())
		config.DBName = testenv.UniqueName()
		admin.MustExec("CREATE DATABASE " + config.DBName)
		db = sqlx.MustOpen("mysql", config.FormatDSN())
		t.Cleanup(func() {
			testenv.Must(t, db.Close())
			admin.MustExec("DROP DATABASE " + config.DBName)
			testenv.Must(t, admin.Close())
		})
	}
	for _, statement := range migrations {
		db.MustExec(statement)
	}
	return db
}
