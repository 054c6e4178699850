package tests_test

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

func TestStoreOnOpenSQLiteFollowsTheBubblesClock(t *testing.T) {
	t.Parallel()
	for _, guarantee := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		for _, options := range [][]idemsql.Option{nil, {idemsql.WithoutPreparedStatements()}} {
			synctest.Test(t, func(t *testing.T) {
				db := idemtest.OpenSQLite(t, "sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "test.db")))
				store, err := idemsql.Open(t.Context(), db, options...)
				testenv.Must(t, err)
				op, err := idem.New("reminders", store, guarantee, idem.WithRetention(72*time.Hour))
				testenv.Must(t, err)

				runs := 0
				for _, c := range []struct {
					pause time.Duration
					want  int
				}{{0, 1}, {72*time.Hour - time.Second, 1}, {2 * time.Second, 2}} {
					time.Sleep(c.pause)
					testenv.Must(t, idem.Do(t.Context(), "ann", func(context.Context) error { runs++; return nil }, idem.On(op)))
					if runs != c.want {
						t.Errorf("%v: got %d runs after another %v, want %d", guarantee, runs, c.pause, c.want)
					}
				}
			})
		}
	}
}
