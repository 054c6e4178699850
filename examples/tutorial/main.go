// Command tutorial is the payment service of docs/tutorial.md.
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

	store, err := idemsql.Open(ctx, db) // creates the tables that idem needs
	if err != nil {
		return err
	}
	s, err := newShop(store, logEvent)
	if err != nil {
		return err
	}
	if err := errors.Join(s.payments.Verify(ctx), s.events.Verify(ctx)); err != nil {
		return err
	}

	server := &http.Server{Addr: "localhost:8080", Handler: s.handler, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	go func() { failed <- s.events.Resume(ctx) }()
	log.Println("listening on", server.Addr)
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	stop()

	grace, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), s.payments.Drain(grace), s.events.Drain(grace))
}

// logEvent stands in for your broker's client.
func logEvent(_ context.Context, eventID string, p payment) error {
	log.Printf("event %s: payment %s was recorded", eventID, p.ID)
	return nil
}
