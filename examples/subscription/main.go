// Command subscription charges a card, records the subscription once, and emails a receipt. It
// reads a PostgreSQL connection string from DATABASE_URL.
//
// If an order outlasts its rerun window, its outcome becomes unknown. Unless its "charge" step
// finished, ask the provider about the key that "idem show KEY --step charge --purpose provider"
// prints, and record what you find with "idem resolve KEY --step charge":
//
//   - If the card was charged, pass --succeeded '"CHARGE_ID"'.
//   - If there was no charge or you refunded it, pass --failed canceled --error declined, and the
//     client receives a 402.
//   - If there was no charge and the customer still wants the order, record nothing for the step.
//
// Then fix whatever stopped the order, and run "idem resolve KEY --not-run", so that Resume continues it.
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

	"github.com/idem-go/idem"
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
	s := newService(store, providers{charge: charge, find: find, mail: mail})
	registry := must(idem.NewRegistry(nil, s.orders, s.ledger, s.jobs))
	err := registry.Verify(ctx)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /subscriptions", s.postSubscription)
	server := &http.Server{Addr: "localhost:8080", Handler: mux, ReadTimeout: 10 * time.Second}
	ended := make(chan error, 2)
	go func() { ended <- server.ListenAndServe() }()
	go func() { ended <- registry.Resume(ctx) }()
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	stop()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), registry.Drain(grace))
}
