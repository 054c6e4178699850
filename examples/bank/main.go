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
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/rueidis"

	idempgx "github.com/idem-go/idem/drivers/pgx"
)

//go:generate sqlc generate

//go:embed schema.sql
var schema string

// settings holds the addresses of the service and its dependencies.
type settings struct{ Listen, Database, Broker, Stream, Provider string }

func main() {
	log.Fatal(serve(context.Background(), settings{
		Listen:   "127.0.0.1:8080",
		Database: os.Getenv("DATABASE_URL"),
		Broker:   os.Getenv("REDIS_URL"),
		Stream:   "transfers",
		Provider: os.Getenv("PROVIDER_URL"),
	}))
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
	b := newBank(store, outside{send: broker{redis, s.Stream}.send, pay: provider{s.Provider}.pay, forget: balances.forget})
	if err := b.ledger.Verify(ctx); err != nil {
		return err
	}
	go func() { log.Print(b.events.Resume(ctx)) }()
	go func() { log.Print(b.payouts.Resume(ctx)) }()

	server := &http.Server{Addr: s.Listen, Handler: b.routes(balances.get), ReadTimeout: time.Minute}
	return server.ListenAndServe()
}

// must exits if the program can't start.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
