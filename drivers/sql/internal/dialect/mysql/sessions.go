package sqlconn

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MySQL is MySQL or MariaDB.
var MySQL Server = mysql{}

type mysql struct{}

// It is not information_schema.processlist, because MySQL fails there while any session runs a statement with binary data.
const processList = "SHOW FULL PROCESSLIST"

var (
	controlsTransaction = regexp.MustCompile(`^(START TRANSACTION|COMMIT|ROLLBACK)`)

	errOtherList = errors.New("the list of processes lacks the session that has asked for it, so a proxy has answered")
)

func (mysql) sessions(ctx context.Context, c *Conn, table string) (all []session, lacksStandby bool, err error) {
	var processes []mysqlProcess
	err = c.do(ctx, alone, func(ctx context.Context) (err error) {
		processes, err = mysqlProcesses(ctx, c.sql.Conn)
		return err
	})
	if err != nil {
		return nil, false, err
	}

	var id string
	err = c.Statements(false).Query(ctx, "SELECT CONNECTION_ID()", nil, func(scan func(...any) error) error { return scan(&id) })
	if err != nil {
		return nil, false, err
	}
	own := slices.IndexFunc(processes, func(p mysqlProcess) bool { return p.id == id })
	if own < 0 {
		return nil, false, errOtherList
	}

	for _, p := range processes {
		if p.command == "Sleep" || p.text == processList {
			continue
		}
		control := controlsTransaction.MatchString(p.text)
		running := slices.Contains([]string{"Query", "Execute", "Prepare"}, p.command)
		all = append(all, session{
			ownLogin:       p.user == processes[own].user,
			age:            p.age,
			transactionAge: p.age + time.Second, // ages are whole seconds
			mayBeOurs:      running && (control || p.text == "" || strings.Contains(p.text, table)),
			stoppable:      !control, // the client only closes its connection, which does not end the wait for a replica
		})
	}
	return all, false, nil
}

func (mysql) endMarked(ctx context.Context, c *Conn, mark int64) (bool, error) {
	var id sql.NullString
	err := c.do(ctx, alone, func(ctx context.Context) error {
		err := c.sql.QueryRowContext(ctx, `SELECT IS_USED_LOCK('idem:`+strconv.FormatInt(mark, 10)+`')`).Scan(&id)
		if err != nil || !id.Valid {
			return err
		}

		processes, err := mysqlProcesses(ctx, c.sql.Conn)
		if slices.ContainsFunc(processes, func(p mysqlProcess) bool { return p.id == id.String && p.command == "Sleep" }) {
			_, err = c.sql.ExecContext(ctx, "KILL CONNECTION "+id.String)
		}
		return err
	})
	return err == nil && id.Valid, err
}

// MySQLReplicas returns how many replicas are connected to the server. Only a user with the privilege PROCESS sees any.
func MySQLReplicas(ctx context.Context, conn *sql.Conn) (replicas int) {
	processes, _ := mysqlProcesses(ctx, conn) // some servers hide the list
	for _, p := range processes {
		if strings.HasPrefix(p.command, "Binlog Dump") {
			replicas++
		}
	}
	return replicas
}

// mysqlProcess is a session of MySQL.
type mysqlProcess struct {
	id, user, command, text string
	age                     time.Duration // in whole seconds
}

// mysqlProcesses returns the sessions that the user may see.
func mysqlProcesses(ctx context.Context, conn *sql.Conn) (all []mysqlProcess, err error) {
	rows, err := conn.QueryContext(ctx, processList)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, rows.Err(), rows.Close()) }()
	names, err := rows.Columns() // servers differ in their columns
	if err != nil {
		return nil, err
	}

	values := map[string]*sql.NullString{"Id": {}, "User": {}, "Command": {}, "Time": {}, "Info": {}}
	targets := make([]any, len(names))
	for i, name := range names {
		targets[i] = cmp.Or(values[name], new(sql.NullString))
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		age, _ := time.ParseDuration(values["Time"].String + "s")
		all = append(all, mysqlProcess{
			id: values["Id"].String, user: values["User"].String, command: values["Command"].String, text: values["Info"].String, age: age,
		})
	}
	return all, nil
}
