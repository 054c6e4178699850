// Command payouts pays each row of a table once, through a bank that has a search but no idempotency keys.
// It runs until you stop it. Delete payouts.db to start over.
//
// The fake bank refuses payout-2, and loses its reply for payout-3, which idem finds about 16 minutes later.
// It forgets its transfers when the program exits. See docs/how-to/send-payouts.md.
package main

import (
	"context"
	"errors"
	"log"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/jmoiron/sqlx"
	_ "modernc.org/sqlite"

	idemsql "github.com/idem-go/idem/drivers/sql"
)

// For PostgreSQL, import _ "github.com/jackc/pgx/v5/stdlib", and call sqlx.Open("pgx", url).
func main() {
	ctx := context.Background()
	db, err := sqlx.Open("sqlite", idemsql.SQLiteDSN("payouts.db"))
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	db.MustExecContext(ctx, schema)
	db.MustExecContext(ctx, samplePayouts)

	p := &payer{db: db, client: sampleBank{new(fakeBank)}}
	if err := p.run(ctx); err != nil {
		log.Fatal(err)
	}
}

// run pays until the process is told to stop, and then finishes the requests in flight.
func (p *payer) run(ctx context.Context) error {
	store, err := idemsql.Open(ctx, p.db)
	if err != nil {
		return err
	}
	if err := p.setUp(ctx, store); err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	var batches sync.WaitGroup
	batches.Go(func() { p.payEveryMinute(ctx) })
	err = p.payouts.Resume(ctx)
	stop()
	batches.Wait()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, p.payouts.Drain(grace))
}

// payEveryMinute picks up new rows, and any that a crash or the store's outage kept from beginning.
func (p *payer) payEveryMinute(ctx context.Context) {
	for ctx.Err() == nil {
		if err := p.payAll(ctx); err != nil {
			log.Print(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
}
