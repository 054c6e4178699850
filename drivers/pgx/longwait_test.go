package idempgx_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestLongWaitForAFullPgxPoolIsReportedBeforeItEnds(t *testing.T) {
	t.Parallel()
	testenv.Backend(t, testenv.Postgres) // skip before entering a bubble
	for name, open := range map[string]func(*testing.T, *shop) driver.Driver{
		"native": func(_ *testing.T, s *shop) driver.Driver { return s.store },
		"behind database/sql": func(t *testing.T, s *shop) driver.Driver {
			t.Helper()
			db := stdlib.OpenDBFromPool(s.pool)
			t.Cleanup(func() { _ = db.Close() })
			store, err := idemsql.New(t.Context(), db)
			testenv.Must(t, err)
			return store
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const warning = "requests are waiting a long time"
				var log testenv.Log
				s := newShop(t)
				op := stores.Operation(t, "payments", open(t, s), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
				own, err := s.pool.Acquire(t.Context())
				testenv.Must(t, err)

				// With three calls, one waits in pgx's pool, and on the native store, the others
				// wait in the store's queue.
				results := make(chan error)
				for earlier, keys := range [][]string{{"alone"}, {"first", "second", "third"}} {
					for _, key := range keys {
						go func() { results <- idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op)) }()
					}
					time.Sleep(4900 * time.Millisecond)
					log.WantLines(t, earlier, warning)
					time.Sleep(300 * time.Millisecond)
					log.WantLines(t, earlier+1, warning)
					time.Sleep(time.Minute)
				}

				own.Release()
				for range 4 {
					testenv.Must(t, <-results)
				}
			})
		})
	}
}
