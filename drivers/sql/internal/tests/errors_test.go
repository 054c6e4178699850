package tests_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestMissingTableOrColumnSaysToMigrate(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, b *testStore, table string) {
		t.Helper()
		for _, change := range []string{"ALTER TABLE " + table + " DROP COLUMN owner", "DROP TABLE " + table} {
			b.db.MustExec(change)
			_, err := b.Inspect(t.Context(), driver.InspectParams{Key: driver.Key{Scope: "payments", ID: "pay-42"}})
			if err == nil || !strings.Contains(err.Error(), "idem migrate") {
				t.Errorf("after %s: got %v, want an error that names idem migrate", change, err)
			}
		}
		b.db.MustExec("CREATE TABLE " + table + " (id INTEGER PRIMARY KEY)") // the cleanup drops it
	}

	check(t, setup(t), idemsql.DefaultTable)
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		check(t, b, b.table)
	})
}

func TestServerThatOnlyReadsSaysToUseThePrimary(t *testing.T) {
	t.Parallel()
	db := servers["postgres/pgx"].pool(t, testenv.Backend(t, testenv.Postgres)+"&default_transaction_read_only=on")
	defer func() { _ = db.Close() }()
	_, err := idemsql.Open(t.Context(), db, idemsql.WithTable(testenv.UniqueName()))
	if err == nil || !strings.Contains(err.Error(), "connect to the primary") {
		t.Errorf("got %v, want an error that names the primary", err)
	}
}

func TestClaimGivesUpOnAServerThatOnlyReads(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.open(t)
	readOnly := s.openTable(t, b.path+"&default_transaction_read_only=on", b.table)

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if _, err := readOnly.Claim(ctx, claimOf("order")); err == nil || ctx.Err() != nil {
		t.Errorf("got %v, want the server's refusal before the deadline", err)
	}
}
