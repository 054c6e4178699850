// Command subscription charges a card, records the subscription once, and emails a receipt. It
// reads a PostgreSQL connection string from DATABASE_URL.
//
// If the provider's search can't tell what happened to an order, settle its "charge" step as
// docs/how-to/settle-an-unknown-outcome.md describes.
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
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return err
	}
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return err
	}
	s, err := newService(store, providers{charge: charge, find: find, mail: mail})
	if err != nil {
		return err
	}
	registry, err := idem.NewRegistry(nil, s.orders, s.ledger, s.jobs)
	if err != nil {
		return err
	}
	if err := registry.Verify(ctx); err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /subscriptions", s.postSubscription)
	server := &http.Server{Addr: "localhost:8080", Handler: mux, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	go func() { failed <- registry.Resume(ctx) }()
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	stop()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), registry.Drain(grace))
}
