package idempgxtest

import (
	"context"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// tracer reports each statement to the simulation. It's the only hook that pgx calls for every
// statement on a concrete *pgxpool.Pool, which is what handlers accept.
type tracer struct {
	sessions sync.Map // from *pgx.Conn to sqlsim.Session, once the connection is set up
	prepared sync.Map // from the name of a prepared statement to its text
}

// statementKey is the context key of the sqlsim.Statement whose result is still to be reported.
type statementKey struct{}

func (t *tracer) sessionOf(conn *pgx.Conn) (sqlsim.Session, bool) {
	found, _ := t.sessions.Load(conn)
	session, ok := found.(sqlsim.Session)
	return session, ok
}

// closeSockets ends every connection. Only its socket is safe to close while a frozen goroutine is
// using a connection.
func (t *tracer) closeSockets() {
	for key := range t.sessions.Range {
		if conn, ok := key.(*pgx.Conn); ok {
			_ = conn.PgConn().Conn().Close() // the pool may have closed it already
		}
	}
}

// describe looks up the text of a prepared statement, which pgx accepts by name in place of SQL.
func (t *tracer) describe(sql string, args []any) sqlsim.Statement {
	found, _ := t.prepared.Load(sql)
	if text, ok := found.(string); ok {
		sql = text
	}
	return sqlsim.Statement{Text: sql, Args: args}
}

// before passes a statement's fault point, and returns the context in which pgx sends it.
func (t *tracer) before(ctx context.Context, conn *pgx.Conn, s sqlsim.Statement) context.Context {
	session, ok := t.sessionOf(conn)
	if !ok || conn.PgConn().IsBusy() { // pgx refuses a statement on a busy connection by itself
		return ctx
	}

	switch fault := session.Before(ctx, s); {
	case fault.LosesReply:
		tag, err := commitAndLoseReply(ctx, conn, s.Text)
		t.after(ctx, conn, s, tag, err)
		return ctx
	case fault.Err != nil:
		ctx = withhold(ctx, conn, fault.Err)
	}
	return context.WithValue(ctx, statementKey{}, s)
}

func (t *tracer) after(ctx context.Context, conn *pgx.Conn, s sqlsim.Statement, tag pgconn.CommandTag, err error) {
	session, ok := t.sessionOf(conn)
	if !ok {
		return
	}
	// PostgreSQL responds to the commit of an aborted transaction with ROLLBACK rather than an
	// error.
	if tag.String() == "ROLLBACK" && strings.EqualFold(s.Text, "commit") {
		err = pgx.ErrTxCommitRollback
	}
	session.After(ctx, s, sqlsim.Result{Err: err, Unchanged: tag.RowsAffected() == 0})
	if conn.IsClosed() {
		session.End()
	}
}

// afterCurrent is like after, for the statement that before added to ctx, if any.
func (t *tracer) afterCurrent(ctx context.Context, conn *pgx.Conn, tag pgconn.CommandTag, err error) {
	if s, ok := ctx.Value(statementKey{}).(sqlsim.Statement); ok {
		t.after(ctx, conn, s, tag, err)
	}
}

// TraceQueryStart implements [pgx.QueryTracer].
func (t *tracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	return t.before(ctx, conn, t.describe(data.SQL, data.Args))
}

// TraceQueryEnd implements [pgx.QueryTracer].
func (t *tracer) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
	t.afterCurrent(ctx, conn, data.CommandTag, data.Err)
}

// TraceBatchStart implements [pgx.BatchTracer].
func (t *tracer) TraceBatchStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return t.before(ctx, conn, sqlsim.Statement{Text: "BATCH"})
}

// TraceBatchQuery implements [pgx.BatchTracer].
func (t *tracer) TraceBatchQuery(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchQueryData) {
	t.after(ctx, conn, t.describe(data.SQL, data.Args), data.CommandTag, data.Err)
}

// TraceBatchEnd implements [pgx.BatchTracer].
func (t *tracer) TraceBatchEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchEndData) {
	t.afterCurrent(ctx, conn, pgconn.CommandTag{}, data.Err)
}

// TraceCopyFromStart implements [pgx.CopyFromTracer].
func (t *tracer) TraceCopyFromStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceCopyFromStartData) context.Context {
	return t.before(ctx, conn, sqlsim.Statement{Text: "INSERT INTO " + data.TableName.Sanitize()})
}

// TraceCopyFromEnd implements [pgx.CopyFromTracer].
func (t *tracer) TraceCopyFromEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceCopyFromEndData) {
	t.afterCurrent(ctx, conn, data.CommandTag, data.Err)
}

// TracePrepareStart implements [pgx.PrepareTracer].
func (t *tracer) TracePrepareStart(ctx context.Context, _ *pgx.Conn, data pgx.TracePrepareStartData) context.Context {
	if data.Name != "" {
		t.prepared.Store(data.Name, data.SQL)
	}
	return ctx
}

// TracePrepareEnd implements [pgx.PrepareTracer].
func (*tracer) TracePrepareEnd(context.Context, *pgx.Conn, pgx.TracePrepareEndData) {}
