package idempgx_test

import (
	"testing"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// Following a warning about the pool's size would make database/sql keep all of pgx's connections idle.
func TestVerifyDoesNotWarnAboutAHealthyPool(t *testing.T) {
	t.Parallel()
	pool, _, opts := farPool(t)
	db := stdlib.OpenDBFromPool(pool)
	defer db.Close()
	standard, err := idemsql.Open(t.Context(), db, opts...)
	testenv.Must(t, err)

	for name, store := range map[idem.Alias]driver.Driver{"standard": standard, "native": openStore(t, pool, opts...)} {
		var log testenv.Log
		op, err := idem.New(name, store, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
		testenv.Must(t, err)
		testenv.Must(t, op.Verify(t.Context()))
		log.WantLines(t, 0, "pool")
	}
}
