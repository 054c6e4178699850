package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// verification collects the results of one call of [Store.Verify].
type verification struct {
	*Store

	conn       *sql.Conn
	guarantees driver.Guarantees
	warnings   []string
}

func (v *verification) warnf(format string, a ...any) {
	v.warnings = append(v.warnings, fmt.Sprintf(format, a...))
}

// refusef returns an error. If the user has accepted [RiskLostWrites], it adds a warning instead, and returns nil.
func (v *verification) refusef(format string, a ...any) error {
	if v.config.risks[RiskLostWrites] {
		v.warnf(format, a...)
		return nil
	}
	return unfit(format+" To accept this risk, use WithAcceptedRisk(RiskLostWrites).", a...)
}

// unfit returns an error that wraps [driver.ErrUnfit].
func unfit(format string, a ...any) error {
	return fmt.Errorf("%w: %s", driver.ErrUnfit, fmt.Sprintf(format, a...))
}

// Verify implements [driver.Verifier]. It checks that the schema exists and is up to date, and that the settings of
// the database can uphold the guarantees. It reads the settings on one connection of the pool, so set them in the
// DSN, where they apply to all connections. Verify also prepares a statement, which saves the first call a round
// trip.
func (s *Store) Verify(ctx context.Context, p driver.VerifyParams) (driver.VerifyResult, error) {
	if err := s.refuseNested(ctx); err != nil {
		return driver.VerifyResult{}, err
	}
	v := &verification{Store: s, guarantees: p.Guarantees}
	err := s.reading(ctx, func() error {
		v.warnings = nil
		return v.run(ctx)
	})
	if err != nil {
		return driver.VerifyResult{}, s.failed("verify", err)
	}
	return driver.VerifyResult{Warnings: v.warnings}, nil
}

func (v *verification) run(ctx context.Context) (err error) {
	if v.conn, err = v.db.Conn(ctx); err != nil {
		return err
	}
	if err = v.catchUp.Start(ctx, v.conn); err == nil {
		err = poolerError(v.onConn(ctx))
	}
	v.catchUp.Stop(ctx, v.conn)
	// Close the connection before a statement is prepared, because the pool may have only one.
	if err := errors.Join(err, v.conn.Close()); err != nil {
		return err
	}
	if err := v.findHome(ctx); err != nil || v.config.unprepared || v.catchUp != nil {
		return err
	}
	for _, p := range []*pool{&v.pool, v.second} {
		if _, err = v.prepare(ctx, p, stRead); err != nil {
			return unfit("the table %s does not have the schema of its version: %v", v.config.table, err)
		}
		if p.conns.Remote() {
			_ = v.prepareInside(ctx, p) // the user may lack the right to write, which has been reported
		}
		if home, ok := (session{Store: v.Store, on: p}).atHome(); ok {
			if _, err := home.prepare(ctx, home.on, stLocate); err != nil {
				return err
			}
		}
	}
	return nil
}

func (v *verification) onConn(ctx context.Context) error {
	version, err := v.version(ctx, v.conn)
	if err != nil {
		return err
	}
	steps := v.dialect.steps(v.config.table)
	if err := v.checkNotNewer(version, steps); err != nil {
		return err
	}
	if err := v.verifyFirstFormat(ctx, v.conn); err != nil {
		return err
	}
	switch last := steps[len(steps)-1].Version; {
	case version == 0:
		return v.noSchema(ctx, v.conn)
	case version < last:
		return unfit("the schema of %s has version %d, but this program needs version %d: call Migrate",
			v.config.table, version, last)
	}
	if err := v.dialect.settings(ctx, v); err != nil {
		return err
	}
	if err := v.checkDueIndex(ctx); err != nil {
		return err
	}
	if v.dialect.singleWriter { // a write would wait for running transactions
		return v.sqliteConn(ctx)
	}
	if n := v.conns.Stuck(); n > 0 {
		v.warnf("The Go driver has not closed %d connections that went silent, and the pool still counts them. %s", n, sqlconn.StuckRemedy)
	}
	if v.stats().MaxOpenConnections == 0 {
		v.warnf("The pool has no limit, so a burst of calls can use up the connections of the server. " +
			"Call SetMaxOpenConns and SetMaxIdleConns with the same number, such as 20.")
	}
	return v.tryWrites(ctx)
}

// checkDueIndex warns if the table lacks the index of unfinished keys. Migrate does not add it, because that can take long.
func (v *verification) checkDueIndex(ctx context.Context) error {
	var found int
	if err := v.conn.QueryRowContext(ctx, v.statements[stHasDueIndex].sql).Scan(&found); err != nil {
		return err
	}
	if found == 0 {
		v.warnf("The table %s lacks an optional index, so Resume reads a backlog of Later or Resumable many times. To add it, run: %s;",
			v.config.table, v.replaceTable(v.dialect.addDueIndex))
	}
	return nil
}

// tryWrites runs each kind of write that calls need, on no row, and warns of those that the server refuses.
func (v *verification) tryWrites(ctx context.Context) error {
	const noRow = " WHERE scope = 'verify' AND id = 'verify' AND 1 = 0"
	for _, write := range [...]struct{ statement, otherwise string }{
		{"INSERT INTO {table} SELECT * FROM {table}", "calls with new keys fail"},
		{"UPDATE {table} SET state = state", "functions run but their outcomes are not stored"},
		{"DELETE FROM {table}", "expired records stay"},
	} {
		_, err := v.conn.ExecContext(ctx, v.replaceTable(write.statement)+noRow)
		if err == nil {
			continue
		}
		if ctx.Err() != nil || v.lost(err) {
			return err
		}
		verb, _, _ := strings.Cut(write.statement, " ")
		v.warnf("The server refuses %s on %s (%v), so %s. Grant the privilege, and use a session that may write.",
			verb, v.config.table, err, write.otherwise)
	}
	return nil
}

// sqliteConn checks that the connection may write, and that a [sqliteGuard] can protect it.
func (v *verification) sqliteConn(ctx context.Context) error {
	var queryOnly bool
	if err := v.conn.QueryRowContext(ctx, "PRAGMA query_only").Scan(&queryOnly); err != nil {
		return err
	}
	if queryOnly {
		v.warnf("With query_only, calls with new keys fail. Remove it from the DSN.")
	}
	return v.conn.Raw(func(conn any) error {
		if _, ok := commitHookOf(conn); !ok && v.guarantees.Has(driver.ExactlyOnce) {
			v.warnf("The connection (%T) gives no access to SQLite's commit hook. So each ExactlyOnce call creates triggers on all tables, which is slow, "+
				"needs SQLite 3.37, and does not keep a write to a virtual table from being committed after a rollback. "+
				"Use modernc.org/sqlite or mattn/go-sqlite3, and give a wrapper the method "+
				"Unwrap() driver.Conn.", conn)
		}
		return nil
	})
}

// sqliteSettings checks the settings that decide whether a power failure can undo commits, and how connections wait for
// locks. See https://www.sqlite.org/pragma.html#pragma_synchronous.
func sqliteSettings(ctx context.Context, v *verification) error {
	var journal, file string
	var synchronous, timeout int
	for pragma, dest := range map[string]any{
		"journal_mode": &journal, "synchronous": &synchronous, "busy_timeout": &timeout,
	} {
		if err := v.conn.QueryRowContext(ctx, "PRAGMA "+pragma).Scan(dest); err != nil {
			return err
		}
	}
	err := v.conn.QueryRowContext(ctx, "SELECT coalesce(file, '') FROM pragma_database_list WHERE name = 'main'").Scan(&file)
	if err != nil {
		return err
	}
	journal = strings.ToLower(journal)
	advice := fmt.Sprintf("Open the pool with idemsql.SQLiteDSN(%q).", file)
	atMostOnce := v.guarantees.Has(driver.AtMostOnce)
	switch {
	case file == "":
		v.warnf("The database is in memory: other processes do not see its records, and they are lost when this process ends.")
		if atMostOnce {
			return v.refusef("The database is in memory. " +
				"After the end of the process, AtMostOnce functions may run again.")
		}
		return nil
	case journal == "off" && v.guarantees.Has(driver.ExactlyOnce):
		return unfit("With journal_mode=off, SQLite cannot roll back a transaction, and ExactlyOnce needs that. %s", advice)
	case durable(journal, synchronous):
	case atMostOnce:
		if err := v.refusef("With journal_mode=%s and synchronous=%d, a power failure may undo acknowledged claims. "+
			"Then AtMostOnce functions run again. %s", journal, synchronous, advice); err != nil {
			return err
		}
	default:
		v.warnf("With journal_mode=%s and synchronous=%d, a power failure may undo the latest outcomes. "+
			"Then their functions run again. %s", journal, synchronous, advice)
	}
	if journal != "wal" {
		v.warnf("With journal_mode=%s, readers and writers wait for each other. %s", journal, advice)
	}
	if timeout == 0 {
		v.warnf("With busy_timeout=0, your own statements fail while another connection writes. %s", advice)
	}
	return nil
}

// durable reports whether an acknowledged commit survives a power failure. With journal_mode=delete, that needs
// synchronous=EXTRA. With FULL, SQLite deletes the journal without a sync of the directory. If the journal is back
// after the power failure, SQLite rolls the commit back.
func durable(journal string, synchronous int) bool {
	switch journal {
	case "wal", "truncate", "persist":
		return synchronous >= 2
	case "delete":
		return synchronous >= 3
	}
	return false
}
