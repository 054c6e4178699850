// Command bank is a service with gin, pgxpool and sqlc that makes each transfer exactly once.
//
//	DATABASE_URL=postgres://localhost/bank go run .
//	curl -u ada:demo -H 'Idempotency-Key: rent-1' --json '{"to": "bob", "cents": 500}' localhost:8080/transfers
package main

import (
	"context"
	_ "embed"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

//go:generate sqlc generate

//go:embed schema.sql
var schema string

func main() {
	log.Fatal(serve(context.Background(), os.Getenv("DATABASE_URL"), "127.0.0.1:8080"))
}

func serve(ctx context.Context, database, address string) error {
	pool := must(pgxpool.New(ctx, database))
	defer pool.Close()
	must(pool.Exec(ctx, schema))

	store := must(idempgx.Open(ctx, pool))
	defer func() { _ = store.Close() }()
	transfers := must(idem.NewOperation("transfers", store, idem.ExactlyOnce))
	if err := transfers.Verify(ctx); err != nil {
		return err
	}

	server := &http.Server{Addr: address, Handler: routes(transfers), ReadTimeout: time.Minute}
	return server.ListenAndServe()
}

func routes(transfers *idem.Operation) http.Handler {
	user := func(c *gin.Context) (string, error) { return c.GetString(gin.AuthUserKey), nil }
	protect := must(idemhttp.New(transfers, idemgin.WithPrincipal(user)))

	app := gin.New()
	app.Use(gin.Recovery(), answerErrors, gin.BasicAuth(gin.Accounts{"ada": "demo", "bob": "demo"}))
	app.POST("/transfers", idemgin.Middleware(protect), postTransfer)
	return app
}

// must ends a program that cannot start.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
