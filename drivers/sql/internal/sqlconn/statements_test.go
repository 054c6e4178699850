package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
)

// scriptedQuery is a client whose every query returns the same rows, with one column.
type scriptedQuery struct {
	instantConn

	values                      []sqldriver.Value
	queryErr, nextErr, closeErr error
	hasSecondResult             bool // database/sql then leaves it to the caller to close the rows
	openRows                    int
}

func (q *scriptedQuery) Connect(context.Context) (sqldriver.Conn, error) { return q, nil }

func (q *scriptedQuery) Close() error { return nil }

func (q *scriptedQuery) QueryContext(context.Context, string, []sqldriver.NamedValue) (sqldriver.Rows, error) {
	if q.queryErr != nil {
		return nil, q.queryErr
	}
	q.openRows++
	return &scriptedRows{query: q, left: q.values}, nil
}

func (q *scriptedQuery) Prepare(string) (sqldriver.Stmt, error) { return scriptedStmt{query: q}, nil }

type scriptedStmt struct {
	fakeStmt

	query *scriptedQuery
}

func (scriptedStmt) NumInput() int { return 0 }

func (s scriptedStmt) QueryContext(ctx context.Context, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	return s.query.QueryContext(ctx, "", args)
}

type scriptedRows struct {
	query *scriptedQuery
	left  []sqldriver.Value
}

func (*scriptedRows) Columns() []string { return []string{"n"} }

func (r *scriptedRows) Next(row []sqldriver.Value) error {
	switch {
	case len(r.left) > 0:
		row[0] = r.left[0]
		r.left = r.left[1:]
		return nil
	case r.query.nextErr != nil:
		return r.query.nextErr
	}
	return io.EOF
}

func (r *scriptedRows) HasNextResultSet() bool { return r.query.hasSecondResult }
func (*scriptedRows) NextResultSet() error     { return io.EOF }

func (r *scriptedRows) Close() error {
	r.query.openRows--
	return r.query.closeErr
}

// runners returns each way of sending a query to q.
func (q *scriptedQuery) runners(t *testing.T) map[string]Statements {
	t.Helper()
	db := sql.OpenDB(q)
	t.Cleanup(func() { _ = db.Close() })
	conn, err := db.Conn(t.Context())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	prepared, err := db.PrepareContext(t.Context(), "")
	testenv.Must(t, err)

	return map[string]Statements{
		"as text":                  sqlRunner{conn},
		"with pgx":                 pgxTextRunner{conn},
		"prepared on a connection": preparedStmtRunner{conn: conn, stmt: scriptedStmt{query: q}},
		"prepared on a pool":       Stmt{Stmt: prepared},
	}
}

func TestQueryReportsEveryFailureAndClosesItsRows(t *testing.T) {
	t.Parallel()
	both := []sqldriver.Value{int64(1), int64(2)}
	for name, c := range map[string]struct {
		query scriptedQuery
		want  []int64
		fails bool
	}{
		"no failure":             {scriptedQuery{values: both}, []int64{1, 2}, false},
		"a rejected query":       {scriptedQuery{queryErr: errUnreachable}, nil, true},
		"an interrupted reply":   {scriptedQuery{values: both, nextErr: fmt.Errorf("read: %w", io.EOF)}, []int64{1, 2}, true},
		"a failed commit":        {scriptedQuery{values: both, closeErr: errUnreachable}, []int64{1, 2}, true},
		"a failed second result": {scriptedQuery{hasSecondResult: true, closeErr: errUnreachable}, nil, true},
		"an unreadable value":    {scriptedQuery{values: []sqldriver.Value{"x", int64(2)}}, nil, true},
	} {
		for way, runner := range c.query.runners(t) {
			var got []int64
			err := runner.Query(t.Context(), "", nil, func(scan func(...any) error) error {
				var n int64
				if err := scan(&n); err != nil {
					return err
				}
				got = append(got, n)
				return nil
			})
			if (err != nil) != c.fails || !slices.Equal(got, c.want) || c.query.openRows != 0 {
				t.Errorf("%s, %s: got %v, the error %v, and %d open results; want %v, an error: %t, and none",
					name, way, got, err, c.query.openRows, c.want, c.fails)
			}
		}
	}
}

func TestRowThatDoesNotFitItsTargetsIsAnError(t *testing.T) {
	t.Parallel()
	for name, targets := range map[string][]any{
		"too few targets":     {},
		"too many targets":    {new([]byte), new([]byte)},
		"an unsupported type": {new(float64)},
		"a failing scanner":   {new(sql.NullInt64)},
	} {
		if err := assignAll(targets, []sqldriver.Value{"x"}); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

// prepareOnlyConnector wraps connections as some tracers do, so that they can only prepare queries.
type prepareOnlyConnector struct{ sqldriver.Connector }

func (c prepareOnlyConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	return struct{ sqldriver.Conn }{conn}, err
}

func TestQueryReachesPgxThroughAWrapperThatOnlyPrepares(t *testing.T) {
	t.Parallel()
	db := sql.OpenDB(prepareOnlyConnector{&scriptedQuery{values: []sqldriver.Value{int64(7)}}})
	defer db.Close()
	conn, err := db.Conn(t.Context())
	testenv.Must(t, err)
	defer conn.Close()

	var got int64
	err = pgxTextRunner{conn}.Query(t.Context(), "", nil, func(scan func(...any) error) error { return scan(&got) })
	if err != nil || got != 7 {
		t.Errorf("got %d and %v, want 7", got, err)
	}
}

// lateRows returns one row after its caller gave up.
type lateRows struct{ Statements }

func (lateRows) Query(_ context.Context, _ string, _ []any, row func(func(...any) error) error) error {
	time.Sleep(abandonedGracePeriod / 2)
	return row(nil)
}

func TestAbandonedQueryNoLongerWritesToItsCaller(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		defer conn.Release()
		wantError(t, conn.InTransaction(lateRows{}).Query(impatient(t), "", nil, func(func(...any) error) error {
			t.Error("a row was delivered after Query returned")
			return nil
		}), context.DeadlineExceeded)
	})
}

func TestStatementIsPreparedOncePerConnectionUnlessThatIsUnwanted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		adjust   func(*Config)
		prepared bool
		want     int64
	}{
		"by default":                  {func(*Config) {}, true, 1},
		"a statement that varies":     {func(*Config) {}, false, 0},
		"without prepared statements": {func(c *Config) { c.Unprepared = true }, true, 0},
		"with pgx":                    {func(c *Config) { c.Pgx = true }, true, 0},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			config := s.config(1)
			c.adjust(&config)
			pool := NewPool(config)
			for range 3 {
				conn := s.borrow(pool)
				testenv.Must(t, testenv.ErrorOf(conn.Statements(c.prepared).Exec(t.Context(), "a statement")))
				conn.Release()
			}
			if got := s.prepared.Load(); got != c.want {
				t.Errorf("the statement was prepared %d times, want %d", got, c.want)
			}
			if got := s.sentAsText.Load(); c.want > 0 && got != 0 {
				t.Errorf("the prepared statement was sent as text %d times, want never", got)
			}
		})
	}
}

func TestStatementThatFailedToPrepareIsPreparedNextTime(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		defer conn.Release()
		for _, want := range []error{errUnreachable, nil} {
			s.set(serverState{prepareErr: want})
			wantError(t, testenv.ErrorOf(conn.Statements(true).Exec(t.Context(), "a statement")), want)
		}
		if got := s.prepared.Load(); got != 1 {
			t.Errorf("the statement was prepared %d times, want 1", got)
		}
	})
}

// wrappingConnector wraps each connection of a fake server.
type wrappingConnector struct {
	*fakeServer

	wrap func(*fakeConn) sqldriver.Conn
}

func (c wrappingConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.fakeServer.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return c.wrap(conn.(*fakeConn)), nil
}

// unhashableConn can't be a map key.
type unhashableConn struct {
	*fakeConn

	_ []string
}

// contextlessConn prepares statements that take no context.
type contextlessConn struct{ *fakeConn }

func (c contextlessConn) Prepare(string) (sqldriver.Stmt, error) {
	c.server.prepared.Add(1)
	return contextlessStmt{server: c.server}, nil
}

type contextlessStmt struct {
	sqldriver.Stmt

	server *fakeServer
}

func (s contextlessStmt) Close() error {
	s.server.prepared.Add(-1)
	return nil
}

func TestWrapperThatCannotKeepStatementsSendsThemAsText(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(*fakeConn) sqldriver.Conn{
		"not comparable":     func(c *fakeConn) sqldriver.Conn { return unhashableConn{fakeConn: c} },
		"no context methods": func(c *fakeConn) sqldriver.Conn { return contextlessConn{c} },
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			config := s.config(1)
			config.DB = sqlx.NewDb(sql.OpenDB(wrappingConnector{s, wrap}), "")
			defer config.DB.Close()
			pool := NewPool(config)

			conn := s.borrow(pool)
			conn.WatchFunction(t.Context())()
			_, err := conn.Statements(true).Exec(t.Context(), "a statement")
			if prepared := s.prepared.Load(); err != nil || prepared != 0 {
				t.Errorf("got %v and %d prepared statements, want neither", err, prepared)
			}
			conn.Discard()
			conn.Release()
			s.wantAtRest(pool, 0)
		})
	}
}

func TestFailedBeginReturnsNoTransaction(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		if tx, err := conn.Begin(t.Context(), &sql.TxOptions{ReadOnly: true}); err == nil || tx != nil {
			t.Errorf("got %v and %v, want only the client's refusal", tx, err)
		}
		conn.Discard()
		conn.Release()
		s.wantAtRest(pool, 0)
	})
}

func TestUnpreparedQueryWithPgxCanScanAnyType(t *testing.T) {
	t.Parallel()
	db := sqlx.NewDb(sql.OpenDB(&scriptedQuery{values: []sqldriver.Value{"primary"}}), "")
	defer db.Close()
	conn, err := newPool(Config{DB: db, Server: unaskedServer{}, Pgx: true}).Borrow(t.Context())
	testenv.Must(t, err)
	defer conn.Release()

	var got string
	err = conn.Statements(false).Query(t.Context(), "", nil, func(scan func(...any) error) error { return scan(&got) })
	if err != nil || got != "primary" {
		t.Errorf("got %q and %v, want primary", got, err)
	}
}
