package hookpanics_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// buggyTracer wraps a Go driver, and panics in the request at which its countdown reaches zero.
type buggyTracer struct {
	driver    sqldriver.Driver
	dsn       string
	countdown atomic.Int64
}

func (b *buggyTracer) Driver() sqldriver.Driver { return b.driver }

func (b *buggyTracer) Connect(context.Context) (sqldriver.Conn, error) {
	conn, err := b.driver.Open(b.dsn)
	return buggyConn{conn, b}, err
}

func (b *buggyTracer) trace() {
	if b.countdown.Add(-1) == 0 {
		panic("the tracer has a bug")
	}
}

type buggyConn struct {
	sqldriver.Conn

	tracer *buggyTracer
}

func (c buggyConn) Unwrap() sqldriver.Conn { return c.Conn }

func (c buggyConn) BeginTx(ctx context.Context, options sqldriver.TxOptions) (sqldriver.Tx, error) {
	c.tracer.trace()
	tx, err := c.Conn.(sqldriver.ConnBeginTx).BeginTx(ctx, options)
	return buggyTx{tx, c.tracer}, err
}

func (c buggyConn) Prepare(query string) (sqldriver.Stmt, error) {
	c.tracer.trace()
	return c.Conn.Prepare(query)
}

type buggyTx struct {
	sqldriver.Tx

	tracer *buggyTracer
}

func (tx buggyTx) Commit() error {
	tx.tracer.trace()
	defer tx.tracer.trace()
	return tx.Tx.Commit()
}

func TestPanicInAnyRequestOfATransactionFailsOnlyThatCall(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.SQLite, testenv.Postgres}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		place := allstores.NewPlace(t, name)
		plain, err := sql.Open(place.Driver, place.DSN)
		testenv.Must(t, err)
		tracer := &buggyTracer{driver: plain.Driver(), dsn: place.DSN}
		db := sqlx.NewDb(sql.OpenDB(tracer), place.Driver)
		db.SetMaxOpenConns(2) // fewer than the panics
		t.Cleanup(func() { _ = errors.Join(plain.Close(), db.Close()) })
		store, err := idemsql.Open(t.Context(), db, idemsql.WithTable(place.Table), idemsql.WithoutPreparedStatements(), idemsql.WithSweep(0))
		testenv.Must(t, err)
		op := stores.Operation(t, "orders", store, idem.ExactlyOnce, idem.WithWait(time.Hour))
		testenv.Must(t, op.Verify(t.Context()))

		for request := int64(1); ; request++ {
			var runs int
			order := func() (int, error) {
				return idem.Execute(t.Context(), strconv.FormatInt(request, 10), func(context.Context) (int, error) { runs++; return runs, nil }, idem.On(op))
			}
			tracer.countdown.Store(request)
			var first int
			var firstErr error
			// A read in the caller's own goroutine passes its panic on.
			panicked := outcome.Guard(func() error { first, firstErr = order(); return nil })
			if tracer.countdown.Swap(0) > 0 {
				if request < 4 {
					t.Errorf("the tracer saw only %d requests", request-1)
				}
				return
			}

			second, err := order()
			if succeeded := panicked == nil && firstErr == nil; err != nil || succeeded && second != first {
				t.Errorf("a panic in request %d: got %d and %v, and then %d and %v; want the retry to agree", request, first, firstErr, second, err)
			}
		}
	})
}
