package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// stubServer is a database that replies as a test tells it to. Unlike package scriptdb, it
// recognizes the store's statements by their IDs, remembers their arguments, and can be slow.
//
// Use it for sweeps, listings, and migrations. Unlike a [stagedStore], it matches any statement by
// its ID or part of its text, ends a slow reply when the context is done, can fail after sending
// rows, and needs no bubble. Its store can't run Transact, so use a stagedStore for calls and
// transactions.
type stubServer struct {
	store *Store
	log   testenv.Log

	mu      sync.Mutex
	replies stubReplies
	sent    []stubRequest
}

// stubReplies maps a [stmt.ID], or a part of a statement's text, to its reply. Any other statement
// finds no rows.
type stubReplies map[any]stubReply

type stubReply struct {
	rows     [][]sqldriver.Value
	affected int64
	delay    time.Duration
	err      error
	rowsErr  error // returned after the rows, and when they are closed

	next *stubReply // if set, it replaces this reply after one use
}

func stubRow(values ...sqldriver.Value) stubReply {
	return stubReply{rows: [][]sqldriver.Value{values}}
}

func (r stubReply) then(next stubReply) stubReply {
	r.next = &next
	return r
}

// interrupted returns a reply that fails after its rows were sent.
func (r stubReply) interrupted() stubReply {
	r.rowsErr = errDiskFull
	return r
}

type stubRequest struct {
	text   string
	values []sqldriver.NamedValue
	lookUp func(key any) any // finds a value in the request's context
}

// newStubServer returns a server with a store. The test fails if the store keeps a connection.
func newStubServer(t *testing.T, d Dialect, replies stubReplies, opts ...Option) *stubServer {
	t.Helper()
	s := new(Store)
	server := &stubServer{store: s, replies: stubReplies{}}
	server.set(replies)
	handle := sqlx.NewDb(sql.OpenDB(stubConn{server}), "")
	t.Cleanup(func() {
		if inUse := handle.Stats().InUse; inUse > 0 {
			t.Errorf("%d connections are still in use", inUse)
		}
		_ = handle.Close()
	})

	c, err := configure(opts)
	testenv.Must(t, err)
	s.db.dialect = d.definition()
	s.db.config = c
	s.db.table = newTable(s.db.dialect, c.table)
	s.db.maxOutcome = s.db.dialect.MaxOutcome
	s.db.log = new(traits.Log)
	s.db.log.Adopt(server.log.Logger())
	if s.db.dialect.SingleWriter {
		s.db.writerLock = make(chan struct{}, 1)
	}
	s.db.openPools(handle)

	s.migrator.db = &s.db
	s.dueKeyFinder.db = &s.db
	s.sweeper.db = &s.db
	s.dispatcher = dispatcher{db: &s.db, batcher: newBatcher(&s.db, nil), localClaims: &s.transactor.localClaims}
	return server
}

// set adds or replaces replies.
func (s *stubServer) set(replies stubReplies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.replies, replies)
}

// requests returns the requests so far for a key of [stubReplies].
func (s *stubServer) requests(statement any) (found []stubRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.sent {
		if s.matches(statement, r.text) {
			found = append(found, r)
		}
	}
	return found
}

// lastArgs returns the arguments with which a statement last ran.
func (s *stubServer) lastArgs(id stmt.ID) (a row.Args) {
	for _, r := range s.requests(id) {
		for i, p := range s.store.db.table.statements[id].Params {
			a[p] = r.values[i].Value
		}
	}
	return a
}

// begin returns the context of a transaction that lasts until the test ends.
func (s *stubServer) begin(t *testing.T) *txContext {
	t.Helper()
	db := &s.store.db
	tx, err := db.pool.handle.BeginTxx(context.WithoutCancel(t.Context()), nil)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	return &txContext{Context: t.Context(), tx: sqlconn.StandardTx{Tx: tx}, poolID: db.poolIdentity(), txPool: &db.pool, callLock: make(chan struct{}, 1)}
}

func (s *stubServer) matches(statement any, text string) bool {
	if part, ok := statement.(string); ok {
		return strings.Contains(text, part)
	}
	for _, t := range []*table{s.store.db.table, s.store.db.qualifiedTable.Load()} {
		if t != nil && t.statements[statement.(stmt.ID)].SQL == text {
			return true
		}
	}
	return false
}

func (s *stubServer) replyTo(r stubRequest) stubReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent = append(s.sent, r)
	for statement, reply := range s.replies {
		if s.matches(statement, r.text) {
			if reply.next != nil {
				s.replies[statement] = *reply.next
			}
			return reply
		}
	}
	return stubReply{}
}

// stubConn is the connector, each of its connections, and their transactions.
type stubConn struct{ server *stubServer }

func (c stubConn) Connect(context.Context) (sqldriver.Conn, error) { return c, nil }
func (stubConn) Driver() sqldriver.Driver                          { return nil }
func (stubConn) Close() error                                      { return nil }
func (c stubConn) Begin() (sqldriver.Tx, error)                    { return c, nil }
func (stubConn) Commit() error                                     { return nil }
func (stubConn) Rollback() error                                   { return nil }

func (c stubConn) Prepare(text string) (sqldriver.Stmt, error) {
	return stubStatement{server: c.server, text: text}, nil
}

type stubStatement struct {
	sqldriver.Stmt // database/sql doesn't use the methods that lack a context

	server *stubServer
	text   string
}

func (stubStatement) NumInput() int { return -1 }
func (stubStatement) Close() error  { return nil }

func (s stubStatement) ExecContext(ctx context.Context, values []sqldriver.NamedValue) (sqldriver.Result, error) {
	return s.run(ctx, values)
}

func (s stubStatement) QueryContext(ctx context.Context, values []sqldriver.NamedValue) (sqldriver.Rows, error) {
	return s.run(ctx, values)
}

func (s stubStatement) run(ctx context.Context, values []sqldriver.NamedValue) (*stubResult, error) {
	reply := s.server.replyTo(stubRequest{text: s.text, values: values, lookUp: ctx.Value})
	select {
	case <-time.After(reply.delay):
		return &stubResult{reply: reply}, reply.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type stubResult struct {
	reply stubReply
	read  int // rows
}

func (*stubResult) LastInsertId() (int64, error)   { return 0, nil }
func (r *stubResult) RowsAffected() (int64, error) { return r.reply.affected, nil }
func (r *stubResult) Close() error                 { return r.reply.rowsErr }

func (r *stubResult) Columns() []string {
	if len(r.reply.rows) == 0 {
		return nil
	}
	return make([]string, len(r.reply.rows[0]))
}

func (r *stubResult) Next(values []sqldriver.Value) error {
	switch {
	case r.read < len(r.reply.rows):
		copy(values, r.reply.rows[r.read])
		r.read++
		return nil
	case r.reply.rowsErr != nil:
		return r.reply.rowsErr
	}
	return io.EOF
}

// stubRecord returns the columns of {record} for a record with the fence 7 that ended at the time 8
// and is read at 100. Its retention and tombstone are in µs.
func stubRecord(state driver.State, token driver.Token, retention, tombstone string) []sqldriver.Value {
	numbers := fmt.Sprintf("1 %d 1 1 7 7 1 0 7 8 8 %s %s 100", state, retention, tombstone)
	return []sqldriver.Value{numbers, token[:], nil, nil, []byte("paid")}
}

// stubKeyed puts a key's columns before those of its record.
func stubKeyed(k driver.Key, record []sqldriver.Value) []sqldriver.Value {
	return append([]sqldriver.Value{k.Scope, k.ID}, record...)
}
