// Command cron bills each customer once a month, however many replicas run it. It reads a
// PostgreSQL connection string from DATABASE_URL. See docs/how-to/bill-subscriptions.md.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
	_ "time/tzdata"

	_ "github.com/jackc/pgx/v5/stdlib"

	idemsql "github.com/idem-go/idem/drivers/sql"
)

// Replace the time zone, the customers, charge, and find with your own.
const timeZone = "Europe/London"

var customers = []string{"ann", "bob"}

func charge(_ context.Context, key, customer string, cents int64) (string, error) {
	log.Printf("charged %s %d cents, with the key %s", customer, cents, key)
	return "charge-" + key, nil
}

// find must search the provider's charges for key, and report "not found" only after a search that
// succeeded. Until you write it, no payment can continue after its rerun window.
func find(context.Context, string) (string, bool, error) {
	return "", false, errors.New("replace find with a search of your provider")
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(10)
	b, err := openBiller(ctx, db)
	if err != nil {
		return err
	}

	var batches sync.WaitGroup
	batches.Go(func() { billEveryHour(ctx, b) })
	err = b.invoices.Resume(ctx)
	stop()
	batches.Wait()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, b.invoices.Drain(grace), b.ledger.Drain(grace))
}

func billEveryHour(ctx context.Context, b *biller) {
	for ctx.Err() == nil {
		if err := b.billAll(ctx, time.Now(), customers); err != nil {
			log.Print(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Hour):
		}
	}
}

func openBiller(ctx context.Context, db *sql.DB) (*biller, error) {
	zone, err := time.LoadLocation(timeZone)
	if err != nil {
		return nil, err
	}
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return nil, err
	}
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return nil, err
	}
	b, err := newBiller(store, zone, client{charge: charge, find: find})
	if err != nil {
		return nil, err
	}
	return b, errors.Join(b.invoices.Verify(ctx), b.ledger.Verify(ctx))
}
