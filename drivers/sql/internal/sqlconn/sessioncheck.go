package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/wait"
)

const (
	// sessionSampleInterval is the pause between the two samples of a session check. A stalled request may have been waiting in a
	// connection pooler's queue, ahead of the first sample. By the second sample, that request has run for this long, or has finished.
	sessionSampleInterval = time.Second
	// minSecondSampleAge is the least age that the statement of a request has in the second sample, if the request was in a pooler's
	// queue ahead of the first sample.
	minSecondSampleAge = sessionSampleInterval * 9 / 10
	// firstSampleTimeout limits the first sample on a pooled connection, which may be dead too.
	firstSampleTimeout = time.Second
	// sessionCheckTimeout limits the rest of a session check, after sampling on the pool has failed.
	sessionCheckTimeout = 2 * wait.ReplyTimeout
	// pgxCloseDelay is how long pgx keeps a connection open after it has cancelled a statement that the server does not stop.
	pgxCloseDelay = 15 * time.Second
)

// sessionReport is the result of a session check: the server's sessions, from up to two samples.
type sessionReport struct {
	startedAt, finishedAt time.Time

	samples      int
	lastSampleAt time.Time

	sessions     []Session
	lacksStandby bool // commits need a synchronous standby, and no standby is connected

	err             error // why the report is empty or incomplete
	sampleAbandoned bool  // a sample's query was abandoned, and may still be in a pooler's queue
}

// commitsWaitForStandby reports whether commits are blocked by a missing standby. No connection may be closed then: pgx would send
// a cancel request, which ends the wait and exposes the commit.
func (report *sessionReport) commitsWaitForStandby() bool {
	return report.lacksStandby || slices.ContainsFunc(report.sessions, func(s Session) bool { return s.WaitsForStandby && s.Age >= minSecondSampleAge })
}

// activeSessions returns the sessions that match and are not idle.
func (report *sessionReport) activeSessions(matches func(Session) bool) []Session {
	return slices.DeleteFunc(slices.Clone(report.sessions), func(s Session) bool { return s.Idle || !matches(s) })
}

// hasHiddenTxInBothSamples reports whether both samples contain the given transaction of a hidden session.
func (report *sessionReport) hasHiddenTxInBothSamples(transaction string) bool {
	return len(report.activeSessions(func(s Session) bool { return s.HiddenTxID == transaction })) > 1
}

// addSample queries the server's sessions on c, and adds them to the report.
func (report *sessionReport) addSample(ctx context.Context, c *Conn) error {
	c.forSessionCheck = true
	config := &c.pool.config
	sessions, lacksStandby, err := config.Server.Sessions(ctx, c, config.Table)
	if err != nil {
		return err
	}

	report.samples++
	report.lastSampleAt = time.Now()
	for _, s := range sessions {
		s.sampledAt = report.lastSampleAt
		report.sessions = append(report.sessions, s)
	}
	report.lacksStandby = report.lacksStandby || lacksStandby
	return nil
}

// collectSamples calls sample until the report has two samples, and calls onSample after each.
func (report *sessionReport) collectSamples(sample func() error, onSample func(*sessionReport)) error {
	for report.samples < 2 {
		time.Sleep(time.Until(report.lastSampleAt.Add(sessionSampleInterval)))
		if err := sample(); err != nil {
			return err
		}
		onSample(report)
	}
	return nil
}

// checkSessions samples the server's sessions twice. After each sample, it calls onProgress with the report so far. After any other
// reply from the server, it calls onProgress with an empty report.
//
// It prefers the connections of the pool. They need no login and no extra slot in a pooler, and they reach the same server as the
// stalled requests even after a failover. mayDial allows it to open a connection outside the pool.
func (p *Pool) checkSessions(ctx context.Context, mayDial bool, onProgress func(*sessionReport)) (report *sessionReport) {
	ctx = wait.WithReplyTimeout(ctx, wait.ReplyTimeout)
	report = &sessionReport{startedAt: time.Now()}
	defer func() {
		if cause := recover(); cause != nil { // no caller could recover a panic in the watchdog's goroutine
			report.err = fmt.Errorf("database client panicked: %v", cause)
		}
	}()

	if report.collectSamples(func() error { return p.sampleSessionsWithTimeout(ctx, report) }, onProgress) == nil {
		return report
	}

	ctx, cancel := context.WithTimeout(ctx, sessionCheckTimeout)
	defer cancel()
	c, release, err := p.connectForSessionCheck(ctx, mayDial, func() { onProgress(new(sessionReport)) })
	if err != nil {
		report.err = err
		return report
	}
	defer release()

	report.err = report.collectSamples(func() error { return report.addSample(ctx, c) }, onProgress)
	report.sampleAbandoned = c.abandonedRequest != nil && c.pool.watchdog == nil
	return report
}

var errNoConnection = errors.New("all pool connections are in use")

// sampleSessionsWithTimeout takes one sample on a pooled connection. It fails if the pool is full, or the sample takes too long.
func (p *Pool) sampleSessionsWithTimeout(ctx context.Context, report *sessionReport) error {
	if p.Exhausted() || p.pgxPool.exhausted() {
		return errNoConnection
	}
	limit := firstSampleTimeout
	if report.samples > 0 { // the pool has just answered
		limit = wait.ReplyTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return p.sampleSessions(ctx, report)
}

// sampleSessions borrows a connection for a single sample, so that the program can use the connection between samples.
func (p *Pool) sampleSessions(ctx context.Context, report *sessionReport) error {
	c, err := p.Borrow(ctx)
	if err != nil {
		return err
	}
	defer c.Release()
	return report.addSample(ctx, c)
}

// TrySessionCheck samples the server's sessions once. It returns an error if the watchdog would get no usable report.
func (p *Pool) TrySessionCheck(ctx context.Context) error {
	return p.sampleSessions(ctx, new(sessionReport))
}

// connectForSessionCheck returns a connection for a session check after sampling on a pooled connection has failed.
//
// If mayDial is true, it first opens a connection outside the pool, because a network failure may have broken all pooled ones. That
// connection has the pool's settings, so behind a pooler such as PgBouncer it waits in the same queue as the pool's requests.
// onServerReply is called if the server accepts or refuses the login, because both show that the server is reachable.
//
// If no connection is opened, for example because the server is at its connection limit, connectForSessionCheck borrows one from
// the store's other pool, or else from p. It skips a pool that is full.
func (p *Pool) connectForSessionCheck(ctx context.Context, mayDial bool, onServerReply func()) (c *Conn, release func(), err error) {
	err = errNoConnection
	if connector := p.unpooledConnector(); connector != nil && mayDial {
		db := sql.OpenDB(struct{ sqldriver.Connector }{connector}) // so that db does not close the connector
		outside := newPool(Config{DB: sqlx.NewDb(db, ""), Server: p.config.Server, Table: p.config.Table, Pgx: p.config.Pgx, Log: p.config.Log})
		c, err = outside.Borrow(ctx)
		if err == nil || isServerError(err) {
			onServerReply()
		}
		if err == nil {
			return c, func() {
				c.Release()
				_ = db.Close()
			}, nil
		}
		_ = db.Close()
	}

	for _, inside := range []*Pool{p.otherPool, p} {
		if inside == nil || inside.Exhausted() || ctx.Err() != nil {
			continue
		}
		if c, err = inside.Borrow(ctx); err == nil {
			return c, c.Release, nil
		}
	}
	return nil, nil, err
}

// isServerError reports whether the server has sent err.
func isServerError(err error) bool {
	if _, ofPostgres := failure.State(err); ofPostgres {
		return true
	}
	return err != nil && (failure.DeclaredIn(err, failure.MySQLClient) || isServerError(errors.Unwrap(err)))
}

// unpooledConnector returns a connector that opens connections outside the pool, or nil.
func (p *Pool) unpooledConnector() sqldriver.Connector {
	switch c := &p.config; {
	case c.Dialer != nil:
		return c.Dialer.Connector
	case c.Native != nil && c.Native.Connector != nil:
		return c.Native.Connector()
	case p.pgxPool != nil:
		return p.pgxPool.connector
	}
	return unexportedConnectorField(p.config.DB.DB)
}

// unexportedConnectorField returns the unexported field connector of a *sql.DB. It returns nil if the field is missing or has
// another type, which a test detects.
func unexportedConnectorField[DB any](db *DB) sqldriver.Connector {
	field := reflect.ValueOf(db).Elem().FieldByName("connector")
	if !field.IsValid() || field.Type() != reflect.TypeFor[sqldriver.Connector]() {
		return nil
	}
	return *(*sqldriver.Connector)(field.Addr().UnsafePointer())
}
