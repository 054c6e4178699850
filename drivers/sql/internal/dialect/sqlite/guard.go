package idemsql

import (
	"context"
	"reflect"
	"sync/atomic"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// commitGuard prevents commits after the database has rolled back the transaction of a running function. MySQL rolls
// back after a deadlock, and SQLite after it has interrupted a statement. Without a commitGuard, the function's later
// writes would be committed at once, without the record.
type commitGuard interface {
	// start is called before the transaction begins.
	start(ctx context.Context, c *sqlx.Conn) error
	// begun is called before the first statement of the transaction.
	begun(ctx context.Context, tx NativeTx) error
	// arm is called after the claim was granted, so that a replay does not pay for it.
	arm(ctx context.Context, tx NativeTx) error
	// holds reports whether start was able to protect the connection.
	holds() bool
	// allow is called before the commit.
	allow()
	// stop makes the connection ready for its next user.
	stop(ctx context.Context, c *sqlx.Conn) error
}

// mysqlGuard turns autocommit off. If a deadlock ends the transaction, the next statement begins another one, which
// idem rolls back. mysqlGuard also releases the locks of the keys.
type mysqlGuard struct{}

func (mysqlGuard) start(context.Context, *sqlx.Conn) error { return nil }

func (mysqlGuard) begun(context.Context, NativeTx) error { return nil }

// arm leaves the transaction open: only turning autocommit on commits.
func (mysqlGuard) arm(ctx context.Context, tx NativeTx) error {
	_, err := tx.Exec(ctx, `SET autocommit = 0`)
	return err
}

func (mysqlGuard) holds() bool { return true }

func (mysqlGuard) allow() {}

func (mysqlGuard) stop(ctx context.Context, c *sqlx.Conn) error {
	_, err := c.ExecContext(ctx, `SET autocommit = 1, @idem = RELEASE_ALL_LOCKS()`)
	return err
}

// sqliteGuard uses SQLite's commit hook to reject every commit until allow is called
// (https://www.sqlite.org/c3ref/commit_hook.html). Without the hook, it uses [guardTriggers].
type sqliteGuard struct {
	protected bool
	triggers  guardTriggers
	allowed   atomic.Bool
}

func (g *sqliteGuard) start(ctx context.Context, c *sqlx.Conn) error {
	err := c.Raw(func(conn any) error {
		register, ok := commitHookOf(conn)
		if ok {
			hook := reflect.ValueOf(g.veto)
			if !hook.CanConvert(register.Type().In(0)) {
				hook = reflect.ValueOf(func() int { return int(g.veto()) })
			}
			register.Call([]reflect.Value{hook})
		}
		g.protected = ok
		return nil
	})
	if err == nil && !g.protected {
		g.protected = g.triggers.create(ctx, c)
	}
	return err
}

func (g *sqliteGuard) begun(ctx context.Context, tx NativeTx) error { return g.triggers.open(ctx, tx) }

func (*sqliteGuard) arm(context.Context, NativeTx) error { return nil }

// veto is the commit hook. A result other than 0 turns the commit into a rollback.
func (g *sqliteGuard) veto() int32 {
	if g.allowed.Load() {
		return 0
	}
	return 1
}

func (g *sqliteGuard) holds() bool { return g.protected }

func (g *sqliteGuard) allow() { g.allowed.Store(true) }

func (g *sqliteGuard) stop(ctx context.Context, c *sqlx.Conn) error {
	if err := g.triggers.drop(ctx, c); err != nil {
		return err
	}
	return c.Raw(func(conn any) error {
		if register, ok := commitHookOf(conn); ok {
			register.Call([]reflect.Value{reflect.Zero(register.Type().In(0))})
		}
		return nil
	})
}

// commitHookOf returns the method RegisterCommitHook of a connection, or of one that it wraps. The hook is a func() int32
// for modernc.org/sqlite, and a func() int for mattn/go-sqlite3. This package imports neither, so it uses reflection.
func commitHookOf(conn any) (register reflect.Value, ok bool) {
	for range sqlconn.MaxWrappers {
		if conn == nil {
			break
		}
		register = reflect.ValueOf(conn).MethodByName("RegisterCommitHook")
		if register.IsValid() && register.Type().NumIn() == 1 {
			hook := register.Type().In(0)
			return register, reflect.TypeFor[func() int32]().AssignableTo(hook) || reflect.TypeFor[func() int]().AssignableTo(hook)
		}
		conn = sqlconn.Unwrap(conn)
	}
	return register, false
}
