package tests_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestVerifyReturnsAnErrorIfPreparedStatementsDoNotWorkThroughAPooler(t *testing.T) {
	t.Parallel()
	dsn := testenv.Backend(t, testenv.PgBouncer)
	for _, tc := range []struct {
		driver, params string
		opts           []idemsql.Option
		fit            bool
	}{
		{driver: "postgres", fit: false},
		{driver: "pgx", fit: false},
		{driver: "postgres", params: "&binary_parameters=yes", fit: false},
		{driver: "postgres", params: "&binary_parameters=yes", opts: unprepared, fit: true},
		{driver: "pgx", params: "&default_query_exec_mode=exec", opts: unprepared, fit: true},
	} {
		table := "pooled_" + strings.ToLower(newID()[:8])
		db, err := sqlx.Open(tc.driver, dsn+tc.params)
		testenv.Must(t, err)
		store, err := idemsql.New(t.Context(), db, append([]idemsql.Option{idemsql.WithTable(table)}, tc.opts...)...)
		if err == nil {
			err = store.Migrate(t.Context())
		}
		if tc.fit {
			testenv.Must(t, err)
		}
		if err == nil {
			_, err = store.Verify(context.Background(), driver.VerifyParams{})
			if tc.fit && err != nil || !tc.fit && (!errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), "WithoutPreparedStatements")) {
				t.Errorf("%s%s: Verify returned %v", tc.driver, tc.params, err)
			}
		}
		t.Logf("%s%s, %d options: %v", tc.driver, tc.params, len(tc.opts), err)
		_, _ = db.Exec("DROP TABLE " + table)
		_, _ = db.Exec("DROP TABLE " + table + "_version")
		testenv.Must(t, db.Close())
	}
}

func TestCallsRecoverAfterASessionLosesItsPreparedStatements(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		store, db := allstores.SQL(t, testenv.Postgres)
		db.SetMaxOpenConns(1)
		op := stores.Operation(t, "payments", store, g)
		pay := func(key string) error {
			return idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op))
		}
		testenv.Must(t, pay("before"))
		db.MustExec("DISCARD ALL")
		_ = pay("after") // this call finds out that its statement is gone
		testenv.Must(t, pay("after"))
	}
}

// Both statements leave a connection in the pool on which lib/pq 1.12 refuses every query.
func TestOutcomeIsStoredAfterTheApplicationJamsAConnection(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]any{"long error": {strings.Repeat("n", 31000)}, "too many parameters": make([]any, 1<<16)} {
		b := servers["postgres/unprepared pq"].open(t)
		b.db.SetMaxOpenConns(1)
		res, err := idem.ExecuteResult(t.Context(), "order-7", func(ctx context.Context) (failed bool, _ error) {
			_, err := b.db.ExecContext(ctx, "SELECT $1::int", args...)
			return err != nil, nil
		}, idem.On(stores.Operation(t, "payments", b.Store, idem.AtLeastOnce)))
		if err != nil || !res.Value || !res.Recorded {
			t.Errorf("%s: got %+v, %v; want a failed statement and a stored outcome", name, res, err)
		}
	}
}

func TestVerifyPassesAfterTheApplicationJamsEveryConnection(t *testing.T) {
	t.Parallel()
	const poolSize = 4
	for _, way := range []string{"postgres", "postgres/unprepared pq"} {
		b := servers[way].open(t)
		b.db.SetMaxOpenConns(poolSize)
		b.db.SetMaxIdleConns(poolSize)
		var jammed []io.Closer
		for range poolSize {
			conn, err := b.db.Conn(t.Context())
			testenv.Must(t, err)
			if _, err := conn.ExecContext(t.Context(), "SELECT $1::int", make([]any, 1<<16)...); err == nil {
				t.Fatal("the server accepted 65,536 parameters")
			}
			jammed = append(jammed, conn)
		}
		for _, conn := range jammed {
			testenv.Must(t, conn.Close())
		}

		testenv.Must(t, stores.Operation(t, "payments", b.Store, idem.AtLeastOnce).Verify(t.Context()))
	}
}
