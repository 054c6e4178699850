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

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/bubbledb"
	"github.com/idem-go/idem/internal/testenv/crowd"
)

func TestRacingClicksAndEditsChargeOnceForTheTotalThatWasShown(t *testing.T) {
	t.Parallel()
	for _, name := range []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB} {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			db, mock := openDatabase(t, name), newMockStripe(t)
			replicas := []*shop{openShop(t, db, mock, 0), openShop(t, db, mock, 0)}
			for i := range 5 {
				id := fmt.Sprint("order-", i)
				db.MustExec(db.Rebind("INSERT INTO orders (id, cents) VALUES (?, 900)"), id)
				race(t, replicas, id, emptyCard, emptyCard)
				race(t, replicas, id, emptyCard, goodCard)
				race(t, replicas, id, goodCard, goodCard)

				// If an edit won the last race, the customer confirms its total.
				page, err := replicas[0].finish(t.Context(), id)
				testenv.Must(t, err)
				order, err := replicas[0].pay(t.Context(), id, page.Version, cardFor(goodCard, page, 0))
				testenv.Must(t, err)

				charges := mock.payments(func(intent *mockIntent) bool { return isCharge(intent) && strings.Contains(intent.Card, id) })
				if len(charges) != 1 || order.Status != "paid" || order.Charge != charges[0].ID || order.Cents != charges[0].Amount {
					t.Fatalf("the order is %+v with the charges %+v, want it paid by one", order, charges)
				}
				if shown := fmt.Sprintf(" showing %d ", order.Cents); !strings.Contains(charges[0].Card, shown) {
					t.Errorf("%d cents were charged to %q, want the total on that page", order.Cents, charges[0].Card)
				}
			}
		})
	}
}

// race double-clicks with each card on the same page, while another tab edits the order and the job runs.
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

// openDatabase returns a database of its own, with the shop's table.
func openDatabase(t *testing.T, name testenv.Name) *sqlx.DB {
	t.Helper()
	var db *sqlx.DB
	switch name {
	case testenv.Postgres:
		return sqlx.NewDb(crowd.Postgres(t, schema), "pgx")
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
	db.MustExec(schema)
	return db
}
