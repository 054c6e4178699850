package idemsql

import (
	"context"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/failure"
)

// AwaitCommits implements [driver.Mover]. Except on MySQL and MariaDB, it also waits for the transactions of
// other key spaces. It needs no privilege beyond those of a call.
func (s *Store) AwaitCommits(ctx context.Context, p driver.AwaitCommitsParams) (err error) {
	switch db := &s.db; {
	case db.dialect.SingleWriter:
		err = db.awaitWriteLock(ctx, p.Timeout)
	case db.dialect.Bulk.OpenWriters != "":
		err = db.awaitOpenWriters(ctx, p.Timeout)
	default:
		return db.awaitRowLocks(ctx, p)
	}
	if err != nil {
		return s.db.wrapError("wait for transactions", err)
	}
	return nil
}

func (db *database) awaitWriteLock(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return db.retryWrite(ctx, newRetryBudget(), func() error {
		_, err := db.pool.handle.ExecContext(ctx, "UPDATE "+db.table.name+" SET attempt = attempt WHERE FALSE")
		return err
	})
}

func (db *database) awaitOpenWriters(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	awaited, err := db.openWriters(ctx)
	if state, _ := failure.State(err); state == "42501" { // insufficient_privilege, since someone revoked the default
		return nil
	}
	for err == nil && len(awaited) > 0 {
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
		var open []string
		open, err = db.openWriters(ctx)
		awaited = slices.DeleteFunc(awaited, func(id string) bool { return !slices.Contains(open, id) })
	}
	return err
}

func (db *database) openWriters(ctx context.Context) (ids []string, err error) {
	err = db.retryRead(ctx, func() error {
		ids = nil
		return db.queryUnprepared(ctx, db.table.expand(db.dialect.Bulk.OpenWriters), nil, func(scan func(...any) error) error {
			var id []byte
			err := scan(&id)
			ids = append(ids, string(id))
			return err
		})
	})
	return ids, err
}

// awaitRowLocks briefly takes a shared lock on each call's row, because listing InnoDB's transactions takes a
// privilege. A transaction with Enlist doesn't lock that row, so it also locks each unfinished call's commit mark.
func (db *database) awaitRowLocks(ctx context.Context, p driver.AwaitCommitsParams) error {
	calls := tableScan{
		db: db, ranges: callRanges(moving.SpaceOf(p.KeySpace)), filter: "state <> {completed}", lockTimeout: p.Timeout,
		columns: "generation", targets: func(r *scannedRow) []any { return []any{&r.Generation} },
	}
	var marks []driver.Key
	err := calls.each(ctx, func(r *scannedRow) (err error) {
		if marks = append(marks, commitMarkKey(enlist.Mark{Key: r.key, Generation: r.Generation})); len(marks) == maxKeysPerStatement {
			err, marks = db.awaitLocksOf(ctx, marks, p.Timeout), nil
		}
		return err
	})
	if err != nil || len(marks) == 0 {
		return err
	}
	return db.awaitLocksOf(ctx, marks, p.Timeout)
}

func (db *database) awaitLocksOf(ctx context.Context, keys []driver.Key, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	text, values := db.table.compileForKeys("SELECT 1 FROM {table}"+db.dialect.Bulk.UsePrimaryKey, keys)
	err := db.retryRead(ctx, func() error {
		return db.queryUnprepared(ctx, text+dialect.AllRows+dialect.WithSharedLock, values, func(func(...any) error) error { return nil })
	})
	if err != nil {
		return db.wrapError("wait for transactions", err)
	}
	return nil
}
