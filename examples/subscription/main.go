// Command subscription charges a card, records the subscription once, and emails a receipt. It
// reads a PostgreSQL connection string from DATABASE_URL.
//
// If an order outlasts its rerun window, its outcome becomes unknown. Unless its "charge" step
// finished, ask the provider about the key that "idem show KEY --step charge --purpose provider"
// prints. Then run "idem resolve KEY":
//
//   - If the step finished, fix whatever kept the subscription from being recorded, and pass
//     --not-run.
//   - If it didn't finish but the card was charged, record the subscription and send the receipt
//     manually, and pass --succeeded '"CHARGE_ID"'.
//   - If there was no charge and the customer still wants the order, pass --not-run, and Resume
//     charges the card.
//   - If there was no charge or you refunded it, pass --failed canceled, and the client receives a
//     410.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	idemsql "github.com/idem-go/idem/drivers/sql"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	db := must(sql.Open("pgx", os.Getenv("DATABASE_URL")))
	defer db.Close()
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	must(db.ExecContext(ctx, schema))
	store := must(idemsql.Open(ctx, db))
	s := newService(store, providers{charge: charge, mail: mail})
	err := errors.Join(s.orders.Verify(ctx), s.ledger.Verify(ctx), s.jobs.Verify(ctx))
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /subscriptions", s.postSubscription)
	server := &http.Server{Addr: "localhost:8080", Handler: mux, ReadTimeout: 10 * time.Second}
	ended := make(chan error, 3)
	go func() { ended <- server.ListenAndServe() }()
	go func() { ended <- s.orders.Resume(ctx) }()
	go func() { ended <- s.jobs.Resume(ctx) }()
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	stop()

	grace, cancel := context.WithTimeout(context.Background(), 35*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace),
		s.orders.Drain(grace), s.ledger.Drain(grace), s.jobs.Drain(grace))
}
