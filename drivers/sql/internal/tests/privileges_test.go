package tests_test

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// restricted opens the table of b as a user who only has the privileges that calls need, according
// to docs/reference/stores.md#privileges.
func (s server) restricted(t *testing.T, b *testStore) *testStore {
	t.Helper()
	user := "plain_" + strings.ToLower(newID()[:8])
	dsn := b.path
	var statements, undo []string
	if s.isMySQL() {
		c, err := mysql.ParseDSN(dsn)
		testenv.Must(t, err)
		statements = []string{
			"CREATE USER '" + user + "'@'%' IDENTIFIED BY 'plain'",
			"GRANT SELECT, INSERT, UPDATE, DELETE ON " + c.DBName + "." + b.table + " TO '" + user + "'@'%'",
			"GRANT SELECT ON " + c.DBName + "." + b.table + "_version TO '" + user + "'@'%'",
			"GRANT INSERT ON " + c.DBName + "." + b.table + "_effects TO '" + user + "'@'%'",
		}
		undo = []string{"DROP USER '" + user + "'@'%'"}
		c.User, c.Passwd = user, "plain"
		dsn = c.FormatDSN()
	} else {
		u, err := url.Parse(dsn)
		testenv.Must(t, err)
		statements = []string{
			"CREATE ROLE " + user + " LOGIN PASSWORD 'plain'",
			"GRANT SELECT, INSERT, UPDATE, DELETE ON " + b.table + " TO " + user,
			"GRANT SELECT ON " + b.table + "_version TO " + user,
			"GRANT INSERT ON " + b.table + "_effects TO " + user,
		}
		undo = []string{"DROP OWNED BY " + user, "DROP ROLE " + user}
		u.User = url.UserPassword(user, "plain")
		dsn = u.String()
	}
	for _, statement := range statements {
		_, err := b.db.ExecContext(t.Context(), statement)
		testenv.Must(t, err)
	}
	t.Cleanup(func() {
		for _, statement := range undo {
			if _, err := b.db.ExecContext(context.Background(), statement); err != nil {
				t.Error(err)
			}
		}
	})
	return s.openTable(t, dsn, b.table)
}

func TestPrivilegesInTheGuideAreEnough(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "postgres/pgx", "mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			b := s.restricted(t, s.open(t))
			_, err := b.Verify(t.Context(), driver.VerifyParams{})
			testenv.Must(t, err)
			lease := claimOf("pay-1")
			won := b.mustClaim(lease, driver.DecisionClaimed)
			_, err = b.Renew(t.Context(), renewalOf(lease, time.Hour))
			testenv.Must(t, err)
			b.mustComplete(lease, "x")
			b.mustClaim(claimOf("pay-1"), driver.DecisionCompleted)
			released := claimOf("released")
			b.mustClaim(released, driver.DecisionClaimed)
			_, err = b.Release(t.Context(), releaseOf(released))
			testenv.Must(t, err)
			b.mustClaim(claimOf("released"), driver.DecisionClaimed)
			_, err = b.transact(t.Context(), claimOf("pay-2"), b.write("pay-2"))
			testenv.Must(t, err)
			_, err = b.Resolve(t.Context(), driver.ResolveParams{Key: lease.Key, Fence: won.Fence, Action: driver.ResolveForget, Format: 1})
			testenv.Must(t, err)
			_, err = b.List(t.Context(), driver.ListParams{Limit: 10})
			testenv.Must(t, err)
			_, err = b.Purge(t.Context(), driver.PurgeParams{Limit: 10})
			testenv.Must(t, err)
			if _, err := b.db.ExecContext(t.Context(), "ALTER TABLE "+b.table+" ADD COLUMN more INTEGER"); err == nil {
				t.Error("the user can change the table, so the test does not test the privileges")
			}
		})
	}
}
