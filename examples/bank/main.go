// Command bank is a service built on gin, pgxpool, and sqlc. It records each transfer once, pays
// out through a provider, publishes both to a Redis stream, and caches balances. See
// docs/how-to/run-jobs.md and docs/how-to/build-a-saga.md.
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
	config, err := pgxpool.ParseConfig(s.Database)
	if err != nil {
		return err
	}
	config.PingTimeout = time.Second // keeps hung connections from filling the pool
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()
	if _, err := pool.Exec(ctx, schema); err != nil {
		return err
	}
	store, err := idempgx.Open(ctx, pool)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	redisOptions, err := rueidis.ParseURL(s.Broker)
	if err != nil {
		return err
	}
	redis, err := rueidis.NewClient(redisOptions)
	if err != nil {
		return err
	}
	defer redis.Close()

	balances := newBalances(pool)
	payments := provider{s.Provider}
	b, err := newBank(store, outside{send: broker{redis, s.Stream}.send, pay: payments.pay, find: payments.find, forget: balances.forget})
	if err != nil {
		return err
	}
	registry, err := idem.NewRegistry(nil, b.ledger, b.payouts, b.events)
	if err != nil {
		return err
	}
	if err := registry.Verify(ctx); err != nil {
		return err
	}

	routes, err := b.routes(balances.get)
	if err != nil {
		return err
	}

	server := &http.Server{Addr: s.Listen, Handler: routes, ReadTimeout: time.Minute}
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
