package mysql

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/internal/testenv"
)

// These tests need no MariaDB server, so they run even where only MySQL is available.

func TestMariaDBIsSentNothingThatOnlyMySQLUnderstands(t *testing.T) {
	t.Parallel()
	for _, st := range MariaDB.Statements("records") {
		for _, syntax := range []string{"@@transaction_isolation", "FOR SHARE"} {
			if strings.Contains(st.SQL, syntax) {
				t.Errorf("got %s in %s", syntax, st.SQL)
			}
		}
		if strings.Contains(st.SQL, "SET_VAR(sql_safe_updates") && !strings.HasPrefix(st.SQL, "SET STATEMENT sql_safe_updates") {
			t.Errorf("only a hint, which MariaDB ignores, turns off sql_safe_updates in %s", st.SQL)
		}
	}
}

func TestOnlyMariaDBsClaimReturnsTheExistingRecord(t *testing.T) {
	t.Parallel()
	for d, want := range map[*dialect.Dialect]bool{&MariaDB: true, &Dialect: false} {
		if returns := strings.Contains(d.Statement(stmt.Claim, "records").SQL, "RETURNING"); returns != want || d.ClaimReturnsRecord != want {
			t.Errorf("%s: the claim returns a record: %t, and one is expected: %t; want both to be %t", d.Title, returns, d.ClaimReturnsRecord, want)
		}
	}
}

func TestMariaDBLimitsLockWaitsWithoutChangingItsSession(t *testing.T) {
	t.Parallel()
	if MariaDB.BatchSetting != nil {
		t.Errorf("batches have the setting %+v, want none", MariaDB.BatchSetting)
	}
	if got := MariaDB.Schema.AddDueIndex; !strings.HasPrefix(got, "SET STATEMENT lock_wait_timeout") {
		t.Errorf("got %s, want a timeout for only that statement", got)
	}
}

func TestOldMariaDBIsRefusedByName(t *testing.T) {
	t.Parallel()
	testenv.WantMessage(t, MariaDB.CheckVersion("10.5.27-MariaDB"), "unsupported MariaDB version")
}
