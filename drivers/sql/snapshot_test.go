package idemsql

import (
	"context"
	"database/sql"
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRecordIsReadWithALockOnlyIfAPlainReadWouldTakeASnapshot(t *testing.T) {
	t.Parallel()
	type read struct {
		kind Dialect
		inTx bool
		want string
	}
	runStagedCases(t, map[string]read{
		"in a MySQL transaction":      {MySQL, true, "read in tx"},
		"outside one":                 {MySQL, false, "read"},
		"in a PostgreSQL transaction": {PostgreSQL, true, "read"},
	}, func(t *testing.T, c read) {
		t.Helper()
		s := newStagedStore(t, c.kind, nil)
		ctx := t.Context()
		if c.inTx {
			ctx = s.joined()
		}
		in := s.db.executorFromContext(ctx).withoutSnapshotReads()
		testenv.Must(t, testenv.ErrorOf(in.readRecord(ctx, row.KeyArgs(stagedClaim("order").Key))))
		s.wantRequests(c.want)
	})
}

func TestLookupWarnsOnceIfItsTransactionMayBeRepeatableRead(t *testing.T) {
	t.Parallel()
	type transaction struct {
		kind     Dialect
		joined   bool
		options  *sql.TxOptions
		warnings int
	}
	runStagedCases(t, map[string]transaction{
		"the application's": {kind: MySQL, joined: true, options: &sql.TxOptions{Isolation: sql.LevelReadCommitted}, warnings: 1},
		"no options":        {kind: MySQL, warnings: 1},
		"the default level": {kind: MySQL, options: new(sql.TxOptions), warnings: 1},
		"REPEATABLE READ":   {kind: MySQL, options: &sql.TxOptions{Isolation: sql.LevelRepeatableRead}, warnings: 1},
		"READ COMMITTED":    {kind: MySQL, options: &sql.TxOptions{Isolation: sql.LevelReadCommitted}},
		"PostgreSQL":        {kind: PostgreSQL},
	}, func(t *testing.T, c transaction) {
		t.Helper()
		s := newStagedStore(t, c.kind, nil)
		s.db.config.txOptions = c.options
		lookUpTwice := func(ctx context.Context) error {
			for range 2 {
				testenv.Must(t, testenv.ErrorOf(commitMarks{&s.db}.IsVisible(ctx, stagedMark)))
			}
			return nil
		}
		if c.joined {
			testenv.Must(t, lookUpTwice(s.joined()))
		} else {
			testenv.Must(t, testenv.ErrorOf(s.call(t.Context(), "order", lookUpTwice)))
		}
		s.logged.WantLines(t, c.warnings, "snapshot early")
	})
}
