// Command aliases picks a store for each of three aliases from idem.json. The code names only the
// aliases, so each environment can use other stores. Run it twice, and only the preview, whose store
// is in memory, is made again:
//
//	DATABASE_URL=sqlite:/tmp/orders.db REDIS_URL=redis://localhost go run .
//
// Once an alias has records, don't change its store, or earlier keys run again. See
// docs/reference/stores.md#pick-a-driver-for-each-alias.
package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemconfig"
	_ "github.com/idem-go/idem/stores/memory" // import each kind of store that the file may name
	_ "github.com/idem-go/idem/stores/postgres"
	_ "github.com/idem-go/idem/stores/redis"
	_ "github.com/idem-go/idem/stores/sqlite"
)

const (
	orders   idem.Alias = "orders"
	emails   idem.Alias = "emails"
	previews idem.Alias = "previews"
)

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, out io.Writer) error {
	file, err := os.ReadFile("idem.json")
	if err != nil {
		return err
	}
	var config idemconfig.Config
	if err := json.Unmarshal(file, &config, json.RejectUnknownMembers(true)); err != nil {
		return fmt.Errorf("idem.json: %w", err)
	}
	registry, err := idemconfig.Open(ctx, config) // also checks that each store can keep its guarantee
	if err != nil {
		return err
	}

	err = handleOrder(registry.Context(ctx), out, "order-7")

	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 45*time.Second)
	defer cancel()
	return errors.Join(err, registry.Close(grace))
}

// handleOrder uses one key three times, because each alias has its own keys.
func handleOrder(ctx context.Context, out io.Writer, id string) error {
	insert := idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (string, error) {
		if _, err := tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY)"); err != nil {
			return "", err
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO orders (id) VALUES ($1)", id)
		return id, err
	})
	if _, err := idem.Execute(ctx, id, insert, orders); err != nil {
		return err
	}

	// These stand in for real work.
	say := func(text string) func(context.Context) error {
		return func(context.Context) error {
			_, err := fmt.Fprintln(out, text, id)
			return err
		}
	}
	if err := idem.Do(ctx, id, say("sent an email for"), emails); err != nil {
		return err
	}
	return idem.Do(ctx, id, say("made a preview of"), previews)
}
