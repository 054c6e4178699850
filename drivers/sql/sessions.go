package idemsql

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"
	"time"
)

// sessions asks a server about its other sessions. Each method gets a connection, and the context for its client.
type sessions interface {
	// active returns the statements on the table, and the commits, that the server is running.
	active(ctx context.Context, c *conn, table string) ([]activeStatement, error)
	// endMarked ends the session that has the mark, if it is idle; see leftover.go. found reports whether there was one.
	endMarked(ctx context.Context, c *conn, mark int64) (found bool, err error)
}

// activeStatement is a statement that the server is running.
type activeStatement struct {
	age       time.Duration
	stoppable bool // stopping it cannot show a commit that a standby lacks
	committed bool // it waits for a standby
}

type postgresSessions struct{}

func (postgresSessions) active(ctx context.Context, c *conn, table string) (all []activeStatement, err error) {
	// The server keeps only the beginning of a long statement.
	text := `
SELECT CAST(date_part('epoch', clock_timestamp() - query_start) * 1000 AS bigint),
	wait_event_type IS NOT DISTINCT FROM 'Lock', wait_event IS NOT DISTINCT FROM 'SyncRep'
FROM pg_stat_activity WHERE state = 'active' AND datname = current_database() AND usename = session_user AND pid <> pg_backend_pid()
	AND (query ILIKE '%` + table + `%' OR query ILIKE 'commit%' OR length(query) >= 1000)`

	err = c.executor(false).queryNow(ctx, text, nil, func(scan func(...any) error) error {
		var ms int64
		var st activeStatement
		err := scan(&ms, &st.stoppable, &st.committed)
		st.age = time.Duration(ms) * time.Millisecond
		all = append(all, st)
		return err
	})
	return all, err
}

func (postgresSessions) endMarked(ctx context.Context, c *conn, mark int64) (found bool, err error) {
	text := `
SELECT CASE WHEN state LIKE 'idle in transaction%' THEN pg_terminate_backend(pid) END FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'advisory' AND objsubid = 1 AND (CAST(classid AS bigint) << 32) | CAST(objid AS bigint) = ` + strconv.FormatInt(mark, 10)

	err = c.executor(false).queryNow(ctx, text, nil, func(func(...any) error) error {
		found = true
		return nil
	})
	return found, err
}

type mysqlSessions struct{}

func (mysqlSessions) active(ctx context.Context, c *conn, table string) (all []activeStatement, err error) {
	processes, err := mysqlProcesses(ctx, c.sql)
	for _, p := range processes {
		running := slices.Contains([]string{"Query", "Execute", "Prepare"}, p.command)
		if running && (p.text == "" || strings.Contains(p.text, table) || strings.HasPrefix(p.text, "COMMIT")) {
			// The client stops a statement by closing its connection, which does not end the wait for a replica.
			all = append(all, activeStatement{age: p.age, stoppable: true})
		}
	}
	return all, err
}

func (mysqlSessions) endMarked(ctx context.Context, c *conn, mark int64) (found bool, err error) {
	var id sql.NullString
	err = c.sql.QueryRowContext(ctx, `SELECT IS_USED_LOCK('idem:`+strconv.FormatInt(mark, 10)+`')`).Scan(&id)
	if err != nil || !id.Valid {
		return false, err
	}

	processes, err := mysqlProcesses(ctx, c.sql)
	if slices.ContainsFunc(processes, func(p mysqlProcess) bool { return p.id == id.String && p.command == "Sleep" }) {
		_, err = c.sql.ExecContext(ctx, "KILL CONNECTION "+id.String)
	}
	return err == nil, err
}

// mysqlProcess is a session of MySQL.
type mysqlProcess struct {
	id, command, text string
	age               time.Duration // in whole seconds
}

// mysqlProcesses returns the sessions that the user may see. It does not read information_schema.processlist, because
// MySQL fails there while any session runs a statement with binary data.
func mysqlProcesses(ctx context.Context, q querier) (all []mysqlProcess, err error) {
	rows, err := q.QueryContext(ctx, "SHOW FULL PROCESSLIST")
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, rows.Err(), rows.Close()) }()
	names, err := rows.Columns() // servers differ in their columns
	if err != nil {
		return nil, err
	}

	values := map[string]*sql.NullString{"Id": {}, "Command": {}, "Time": {}, "Info": {}}
	targets := make([]any, len(names))
	for i, name := range names {
		targets[i] = cmp.Or(values[name], new(sql.NullString))
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		age, _ := time.ParseDuration(values["Time"].String + "s")
		all = append(all, mysqlProcess{id: values["Id"].String, command: values["Command"].String, text: values["Info"].String, age: age})
	}
	return all, nil
}
