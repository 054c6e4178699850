package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/differential"
)

var explicitLevels = []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable}

func TestRowLockPreventsAnOverdraftWithIdemToo(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it races every way to call idem")
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		pattern := differential.LockThenSum
		if name == testenv.SQLite {
			pattern = differential.UpdateThenSum
		}
		b := openBank(t, name, sql.LevelDefault, "")
		b.Compare(t, []differential.Pattern{pattern}, b.plain(), b.ways())
	})
}

func TestIdemPreventsWhateverAPlainTransactionPrevents(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "racing every locking pattern at every isolation level")
	compare := func(name string, server testenv.Name, level sql.IsolationLevel, params string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := openBank(t, server, level, params)
			b.Compare(t, differential.Patterns, b.plain(), b.ways())
		})
	}

	compare("sqlite", testenv.SQLite, sql.LevelDefault, "")
	compare("mariadb/snapshot isolation", testenv.MariaDB, sql.LevelRepeatableRead, "&innodb_snapshot_isolation=ON")
	for _, server := range []testenv.Name{testenv.Postgres, testenv.MySQL, testenv.MariaDB} {
		for _, level := range explicitLevels {
			compare(string(server)+"/"+level.String(), server, level, "")
		}
	}
}

func TestUnrelatedCallsDoNotWaitForOrFailEachOther(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it races every way to call idem")
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		strictest := sql.LevelSerializable
		if s.backend == testenv.Postgres {
			strictest = sql.LevelRepeatableRead // see TestClaimOfANewKeyTakesNoPredicateLockOnPostgres
		}
		for _, level := range []sql.IsolationLevel{sql.LevelDefault, strictest} {
			t.Run(level.String(), func(t *testing.T) {
				b := openBank(t, s.backend, level, "")
				b.CheckUnrelatedCalls(t, slices.Concat([]differential.Way{b.plain()}, b.newKeyWays()))
			})
		}
	})
}

// bank is an application whose tables are next to idem's.
type bank struct {
	differential.Bank

	t     *testing.T
	place allstores.Place
	store *idemsql.Store
	log   *testenv.Log
}

// openBank creates the tables. params are appended to the DSN.
func openBank(t *testing.T, server testenv.Name, level sql.IsolationLevel, params string) *bank {
	t.Helper()
	b := &bank{t: t, place: allstores.NewPlace(t, server), log: new(testenv.Log)}
	b.place.DSN += params
	pool, err := b.place.Dial()
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	pool.DB.SetMaxIdleConns(4)

	b.Bank = differential.Bank{Server: server, DB: pool.DB.DB, Level: level, Prefix: b.place.Table, Client: contextClient{}}
	b.CreateTables(t)
	b.store = b.newStore()
	return b
}

// newStore opens another store on the bank's pool and table.
func (b *bank) newStore(opts ...idemsql.Option) *idemsql.Store {
	b.t.Helper()
	usual := []idemsql.Option{idemsql.WithTable(b.Prefix), idemsql.WithSweep(0), idemsql.WithTxOptions(sql.TxOptions{Isolation: b.Level})}
	store, err := idemsql.Open(b.t.Context(), b.DB, append(usual, opts...)...)
	testenv.Must(b.t, err)
	return store
}

// contextClient is a [differential.Client] for the transaction that idemsql.Tx finds.
type contextClient struct{}

var errNoTx = errors.New("the context carries no transaction")

func (contextClient) Number(ctx context.Context, query string) (n int64, err error) {
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return 0, errNoTx
	}
	if err := tx.GetContext(ctx, &n, query); !errors.Is(err, sql.ErrNoRows) {
		return n, err
	}
	return 0, nil
}

func (contextClient) Exec(ctx context.Context, statement string) (int64, error) {
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return 0, errNoTx
	}
	res, err := tx.ExecContext(ctx, statement)
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}
