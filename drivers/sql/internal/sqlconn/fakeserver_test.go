package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// fakeServer is both a database server and its client's connector, for tests in a synctest bubble.
type fakeServer struct {
	t   *testing.T
	log testenv.Log

	mu    sync.Mutex
	state serverState

	dials, open, samples, prepared, sentAsText atomic.Int64
}

// serverState determines how a [fakeServer] responds. With the zero value, it's healthy and idle.
type serverState struct {
	sessions     func(sample int64) []Session
	lacksStandby func(sample int64) bool
	sampleErr    error
	dialErr      error
	prepareErr   error
	kill         func(txLockID int64) (found bool, err error)

	// Connections with a lower number receive no more replies. The first one has the number 0.
	deadBelow int64
}

// onFakeServer runs a parallel subtest in a bubble, which fails if it leaves a goroutine running.
func onFakeServer(t *testing.T, name string, test func(*testing.T, *fakeServer)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		withFakeServer(t, test)
	})
}

func withFakeServer(t *testing.T, test func(*testing.T, *fakeServer)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(settle)
		test(t, &fakeServer{t: t})
	})
}

// settle lets background work, such as a session check, come to an end.
func settle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

func (s *fakeServer) set(state serverState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = state
}

func (s *fakeServer) get() serverState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

func (s *fakeServer) openDB(size int) *sqlx.DB {
	db := sqlx.NewDb(sql.OpenDB(s), "")
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (s *fakeServer) config(size int) Config {
	log := new(traits.Log)
	log.Adopt(s.log.Logger())
	return Config{DB: s.openDB(size), Server: s, Log: log, Lost: func(err error) bool { return errors.Is(err, io.EOF) }}
}

func (s *fakeServer) newPool(size int) *Pool { return NewPool(s.config(size)) }

func (s *fakeServer) borrow(p *Pool) *Conn {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	c, err := p.Borrow(ctx)
	testenv.Must(s.t, err)
	return c
}

// addIdle leaves n connections idle in the pool.
func (s *fakeServer) addIdle(p *Pool, n int) {
	s.t.Helper()
	for range n {
		defer s.borrow(p).Release() //nolint:gocritic // they must all be borrowed at the same time
	}
}

// wantAtRest checks that everything was given back to the pool, and how many connections stay open.
func (s *fakeServer) wantAtRest(p *Pool, open int64) {
	s.t.Helper()
	settle()
	if got := s.open.Load(); got != open {
		s.t.Errorf("%d connections are open, want %d", got, open)
	}
	if conns, slots := p.Stats().InUse, slotsInUse(p); conns != 0 || slots != 0 {
		s.t.Errorf("%d connections and %d slots are in use, want none", conns, slots)
	}
}

func slotsInUse(p *Pool) int {
	p.queue.mu.Lock()
	defer p.queue.mu.Unlock()
	return p.queue.slotsInUse
}

func (*fakeServer) Driver() sqldriver.Driver { return nil }

func (s *fakeServer) Connect(context.Context) (sqldriver.Conn, error) {
	number := s.dials.Add(1) - 1
	if err := s.get().dialErr; err != nil {
		return nil, err
	}
	s.open.Add(1)
	return &fakeConn{server: s, number: number}, nil
}

func (s *fakeServer) Sessions(ctx context.Context, c *Conn, _ string) (all []Session, lacksStandby bool, err error) {
	if _, err := c.Statements(false).Exec(ctx, "list the sessions"); err != nil {
		return nil, false, err
	}

	state, sample := s.get(), s.samples.Add(1)
	if state.sessions != nil {
		all = state.sessions(sample)
	}
	return all, state.lacksStandby != nil && state.lacksStandby(sample), state.sampleErr
}

func (*fakeServer) Requirements() string { return "" }

func (s *fakeServer) KillIdleSession(_ context.Context, _ *Conn, txLockID int64) (bool, error) {
	return s.get().kill(txLockID)
}

// runningSinceNow lists one session, whose statement on idem's table begins now.
func runningSinceNow(s Session) func(int64) []Session {
	began := time.Now()
	return func(int64) []Session {
		running := s
		running.MayBeOurs = true
		running.Age = time.Since(began)
		running.TransactionAge = running.Age
		return []Session{running}
	}
}

type fakeConn struct {
	server *fakeServer
	number int64
	closed atomic.Bool
}

func (c *fakeConn) ExecContext(ctx context.Context, _ string, _ []sqldriver.NamedValue) (sqldriver.Result, error) {
	c.server.sentAsText.Add(1)
	if c.number < c.server.get().deadBelow {
		return nil, hang(ctx)
	}
	return sqldriver.RowsAffected(1), nil
}

func (c *fakeConn) Prepare(string) (sqldriver.Stmt, error) {
	if err := c.server.get().prepareErr; err != nil {
		return nil, err
	}
	c.server.prepared.Add(1)
	return fakeStmt{}, nil
}

func (c *fakeConn) Begin() (sqldriver.Tx, error) { return instantConn{}, nil }

func (c *fakeConn) Close() error {
	if !c.closed.Swap(true) {
		c.server.open.Add(-1)
	}
	return nil
}

type fakeStmt struct {
	sqldriver.Stmt
	sqldriver.StmtQueryContext
}

func (fakeStmt) Close() error { return nil }

func (fakeStmt) ExecContext(context.Context, []sqldriver.NamedValue) (sqldriver.Result, error) {
	return sqldriver.RowsAffected(1), nil
}

// hang is a request that receives no reply.
func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// slowRequest is a request whose reply takes a while. The client notices a canceled context.
type slowRequest struct {
	delay    time.Duration
	err      error
	canceled atomic.Bool
}

func (r *slowRequest) send(ctx context.Context) error {
	select {
	case <-time.After(r.delay):
		return r.err
	case <-ctx.Done():
		r.canceled.Store(true)
		return ctx.Err()
	}
}

// impatient returns the context of a caller that gives up after a moment.
func impatient(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// stateError is an error from PostgreSQL.
type stateError string

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

const errTooManyConnections = stateError("53300")

var errUnreachable = errors.New("no route to the server")

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}
