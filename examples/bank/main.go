// Command bank is a service built on gin, pgxpool, and sqlc. It records each transfer once, pays
// out through a provider, publishes both to a Redis stream, and caches balances. See
// docs/how-to/run-jobs.md and docs/how-to/use-steps-and-jobs.md.
//
//	DATABASE_URL=postgres://localhost/bank REDIS_URL=redis://localhost PROVIDER_URL=http://localhost:9000 go run .
//	curl -u ada:demo -H 'Idempotency-Key: rent-1' --json '{"to": "bob", "cents": 500}' localhost:8080/transfers
//	curl -u ada:demo -H 'Idempotency-Key: cash-1' --json '{"to": "DE02120300000000202051", "cents": 500}' localhost:8080/payouts
//	curl -u ada:demo localhost:8080/balance
package main

import (
	"context"
	_ "embed"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
)

//go:generate sqlc generate

//go:embed schema.sql
var schema string

// settings holds the addresses of the service and its dependencies.
type settings struct{ Listen, Database, Broker, Stream, Provider string }

func main() {
	err := serve(context.Background(), settings{
		Listen:   "127.0.0.1:8080",
		Database: os.Getenv("DATABASE_URL"),
		Broker:   os.Getenv("REDIS_URL"),
		Stream:   "transfers",
		Provider: os.Getenv("PROVIDER_URL"),
	})
	if err != nil {
		log.Fatal(err)
	}
}

func serve(ctx context.Context, s settings) error {
	config := must(pgxpool.ParseConfig(s.Database))
	config.PingTimeout = time.Second // keeps hung connections from filling the pool
	pool := must(pgxpool.NewWithConfig(ctx, config))
	defer pool.Close()
	must(pool.Exec(ctx, schema))
	store := must(idempgx.Open(ctx, pool))
	defer func() { _ = store.Close() }()

	redis := must(rueidis.NewClient(must(rueidis.ParseURL(s.Broker))))
	defer redis.Close()

	balances := newBalances(pool)
	payments := provider{s.Provider}
	b := newBank(store, outside{send: broker{redis, s.Stream}.send, pay: payments.pay, find: payments.find, forget: balances.forget})
	registry := must(idem.NewRegistry(nil, b.ledger, b.payouts, b.events))
	err := registry.Verify(ctx)
	if err != nil {
		return err
	}

	server := &http.Server{Addr: s.Listen, Handler: b.routes(balances.get), ReadTimeout: time.Minute}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	failed := make(chan error, 2)
	go func() { failed <- registry.Resume(ctx) }()
	go func() { failed <- server.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	stop()

	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 45*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), registry.Drain(grace))
}

// must exits if the program can't start.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
