package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/failure"
)

// postgresSettings checks whether the server can lose acknowledged commits
// (https://www.postgresql.org/docs/current/runtime-config-wal.html).
func postgresSettings(ctx context.Context, v *verification) error {
	var commit, fsync string
	var recovery bool
	err := v.conn.QueryRowContext(ctx, `SELECT current_setting('synchronous_commit'), current_setting('fsync'),
		pg_is_in_recovery()`).Scan(&commit, &fsync, &recovery)
	switch {
	case err != nil:
		return err
	case recovery:
		return unfit("The server is a standby, which accepts no writes. Connect to the primary.")
	}
	if err := v.postgresRisks(ctx); err != nil {
		return err
	}
	if err := v.readsErrors(ctx); err != nil {
		return err
	}
	if err := v.pooler(ctx); err != nil || commit != "off" && fsync == "on" {
		return err
	}
	const text = "With synchronous_commit=%s and fsync=%s, a crash of the server may undo "
	if v.guarantees.Has(driver.AtMostOnce) {
		return v.refusef(text+"acknowledged claims. Then AtMostOnce functions run again. Set both to on.", commit, fsync)
	}
	v.warnf(text+"the latest outcomes. Then their functions run again. Set both to on.", commit, fsync)
	return nil
}

// readsErrors refuses a Go driver whose errors do not show their SQLSTATE. A deadlock would then be stored as an outcome
// instead of being repeated. It provokes an error, which the server logs, only with a driver that it does not know.
func (v *verification) readsErrors(ctx context.Context) error {
	if v.config.pgx || failure.DeclaredIn(v.db.Driver(), "github.com/lib/pq") {
		return nil
	}
	_, err := v.conn.ExecContext(ctx, `SELECT 1 / 0 -- idem checks that it can read the errors of this client`)
	if _, readable := failure.State(err); readable || err == nil {
		return nil
	}
	if ctx.Err() != nil || v.lost(err) {
		return err
	}
	return unfit("The errors of the Go driver %T do not show their SQLSTATE, so idem cannot tell a deadlock from a failure of your function. "+
		"Use lib/pq, pgx or bun's pgdriver, and let wrappers keep the errors of the driver.", v.db.Driver())
}

// postgresRisks warns of ways to lose records that do not depend on how commits are flushed.
func (v *verification) postgresRisks(ctx context.Context) error {
	var unlogged, tornPages, filtered bool
	err := v.conn.QueryRowContext(ctx, v.replaceTable(`
SELECT relpersistence <> 'p', current_setting('full_page_writes') = 'off', row_security_active(oid)
FROM pg_class WHERE oid = to_regclass('{table}')`)).Scan(&unlogged, &tornPages, &filtered)
	if errors.Is(err, sql.ErrNoRows) {
		return unfit("there is no table %s, although it has a version table: restore it", v.config.table)
	}
	if err != nil {
		return err
	}

	if err := v.postgresStandbys(ctx); err != nil {
		v.warnf("It is not known whether the server has an asynchronous standby (%v).", err)
	}
	if unlogged {
		v.warnf("The table %s is not logged, so a crash empties it, and functions run again. Run ALTER TABLE %[1]s SET LOGGED.", v.config.table)
	}
	if tornPages {
		v.warnf("With full_page_writes=off, a power failure may damage records, unless the storage writes pages atomically.")
	}
	if filtered {
		v.warnf("Row-level security applies to the table %s. Calls fail or lose their outcomes unless its policies allow every row.", v.config.table)
	}
	return nil
}

const poolerAdvice = "There is a connection pooler in transaction mode, such as PgBouncer, " +
	"and prepared statements do not work through it. Use WithoutPreparedStatements, " +
	"and add binary_parameters=yes to the DSN of lib/pq, or default_query_exec_mode=exec to that of pgx."

// pooler returns an error if a connection pooler in transaction mode breaks prepared statements. It recognises such a
// pooler if two connections get the same session. Prepared statements may work nevertheless, because some poolers
// prepare them again in each session.
func (v *verification) pooler(ctx context.Context) error {
	if stats := v.stats(); stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections {
		return nil // there is no second connection
	}
	probe, err := v.probeFirst(ctx)
	if err != nil {
		return err
	}
	defer probe.close()
	shared, err := probe.withOther(ctx)
	if err != nil {
		return err
	}
	if shared && v.config.unprepared && failure.DeclaredIn(v.db.Driver(), "github.com/lib/pq") {
		v.warnf("There is a connection pooler in transaction mode. " +
			"Add binary_parameters=yes to the DSN of lib/pq, unless it is there; idem cannot see it. Without it, some statements fail.")
	}
	return nil
}

// poolerError returns poolerAdvice if err is an error that only a connection pooler causes. Any statement can return
// such an error. poolerError returns other errors unchanged.
func poolerError(err error) error {
	state, ok := failure.State(err)
	// invalid_sql_statement_name, duplicate_prepared_statement, protocol_violation. PgBouncer uses the last one for
	// all its own errors too, such as a wrong password.
	if ok && (strings.HasPrefix(state, "26") || state == "42P05" || state == "08P01" && aboutStatement.MatchString(err.Error())) {
		return unfit("%s (%v)", poolerAdvice, err)
	}
	return err
}

var aboutStatement = regexp.MustCompile("bind message|prepared statement")

// poolerProbe is a test statement on the first connection.
type poolerProbe struct {
	*verification

	stmt *sql.Stmt // nil: statements are not prepared
	pid  int       // the session in which it ran
}

const poolerStatement = "SELECT pg_backend_pid() + CAST($1 AS integer)"

func (v *verification) probeFirst(ctx context.Context) (p *poolerProbe, err error) {
	p = &poolerProbe{verification: v}
	if !v.config.unprepared {
		if p.stmt, err = v.conn.PrepareContext(ctx, poolerStatement); err != nil {
			return nil, err
		}
	}
	if p.pid, err = p.run(ctx); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *poolerProbe) run(ctx context.Context) (pid int, err error) {
	if p.stmt != nil {
		err = p.stmt.QueryRowContext(ctx, 0).Scan(&pid)
	} else {
		err = p.conn.QueryRowContext(ctx, poolerStatement, 0).Scan(&pid)
	}
	return pid, err
}

func (p *poolerProbe) close() {
	if p.stmt != nil {
		_ = p.stmt.Close()
	}
}

// otherWait limits the wait for a second connection, because a pool may have a limit that database/sql does not know.
const otherWait = 3 * time.Second

// withOther begins a transaction on a second connection. If both connections get the same server session, there is a
// pooler. In that case, withOther returns true. It also repeats the test statement, which the pooler must now send to a
// different session.
func (p *poolerProbe) withOther(ctx context.Context) (shared bool, err error) {
	waiting, cancel := context.WithTimeout(ctx, otherWait)
	defer cancel()
	other, err := p.db.Conn(waiting)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		p.warnf("The pool gave no second connection within %v, so idem could not look for a connection pooler.", otherWait)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer other.Close()

	tx, err := other.BeginTx(ctx, nil)
	if err != nil {
		return false, err
	}
	defer func() {
		if e := tx.Rollback(); e != nil && !errors.Is(e, sql.ErrTxDone) {
			err = errors.Join(err, e)
		}
	}()
	var pid int
	if err := tx.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&pid); err != nil || pid != p.pid {
		return false, err
	}
	_, err = p.run(ctx)
	return true, err
}
