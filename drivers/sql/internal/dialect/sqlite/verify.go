package sqlite

import (
	"context"
	"fmt"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
)

// verify is the part of Store.Verify that is about SQLite. It checks the settings that decide whether a power failure can
// undo commits, and how connections wait for locks. See https://www.sqlite.org/pragma.html#pragma_synchronous.
func verify(ctx context.Context, v *dialect.Verification) error {
	var journal, file string
	var synchronous, timeout int
	for pragma, dest := range map[string]any{
		"journal_mode": &journal, "synchronous": &synchronous, "busy_timeout": &timeout,
	} {
		if err := v.Conn.QueryRowContext(ctx, "PRAGMA "+pragma).Scan(dest); err != nil {
			return err
		}
	}
	err := v.Conn.QueryRowContext(ctx, "SELECT coalesce(file, '') FROM pragma_database_list WHERE name = 'main'").Scan(&file)
	if err != nil {
		return err
	}
	journal = strings.ToLower(journal)
	advice := fmt.Sprintf("With modernc.org/sqlite, open the pool with idemsql.SQLiteDSN(%q). With mattn/go-sqlite3, "+
		"put _journal_mode=WAL&_synchronous=FULL&_busy_timeout=5000&_txlock=immediate into the DSN.", file)
	atMostOnce := v.Guarantees.Has(driver.AtMostOnce)
	switch {
	case file == "":
		v.Warnf("The database is in memory: other processes do not see its records, and they are lost when this process ends.")
		if atMostOnce {
			return v.Refusef("The database is in memory. " +
				"After the end of the process, AtMostOnce functions may run again.")
		}
		return nil
	case journal == "off" && v.Guarantees.Has(driver.ExactlyOnce):
		return dialect.Unfit("With journal_mode=off, SQLite cannot roll back a transaction, and ExactlyOnce needs that. %s", advice)
	case isDurable(journal, synchronous):
	case atMostOnce:
		if err := v.Refusef("With journal_mode=%s and synchronous=%d, a power failure may undo acknowledged claims. "+
			"Then AtMostOnce functions run again. %s", journal, synchronous, advice); err != nil {
			return err
		}
	default:
		v.Warnf("With journal_mode=%s and synchronous=%d, a power failure may undo the latest outcomes. "+
			"Then their functions run again. %s", journal, synchronous, advice)
	}
	if journal != "wal" {
		v.Warnf("With journal_mode=%s, readers and writers wait for each other. %s", journal, advice)
	}
	if timeout == 0 {
		v.Warnf("With busy_timeout=0, your own statements fail while another connection writes. %s", advice)
	}
	return nil
}

// isDurable reports whether an acknowledged commit survives a power failure. With journal_mode=delete, that needs
// synchronous=EXTRA. With FULL, SQLite deletes the journal without a sync of the directory. If the journal is back
// after the power failure, SQLite rolls the commit back.
func isDurable(journal string, synchronous int) bool {
	switch journal {
	case "wal", "truncate", "persist":
		return synchronous >= 2
	case "delete":
		return synchronous >= 3
	}
	return false
}

// checkWritableAndGuardable checks that the connection may write, and that a [commitGuard] can protect it.
func checkWritableAndGuardable(ctx context.Context, v *dialect.Verification) error {
	var queryOnly bool
	if err := v.Conn.QueryRowContext(ctx, "PRAGMA query_only").Scan(&queryOnly); err != nil {
		return err
	}
	if queryOnly {
		v.Warnf("With query_only, calls with new keys fail. Remove it from the DSN.")
	}
	return v.Conn.Raw(func(conn any) error {
		if _, ok := findRegisterCommitHook(conn); !ok && v.Guarantees.Has(driver.ExactlyOnce) {
			v.Warnf("The connection (%T) gives no access to SQLite's commit hook. So each ExactlyOnce call creates triggers on all tables, which is slow, "+
				"needs SQLite 3.37, and does not keep a write to a virtual table from being committed after a rollback. "+
				"Use modernc.org/sqlite or mattn/go-sqlite3, and give a wrapper the method "+
				"Unwrap() driver.Conn.", conn)
		}
		return nil
	})
}
