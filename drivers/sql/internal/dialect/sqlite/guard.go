package sqlite

import (
	"context"
	"reflect"
	"sync/atomic"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// commitGuard uses SQLite's commit hook to reject every commit until AllowCommit is called
// (https://www.sqlite.org/c3ref/commit_hook.html). Without the hook, it uses [guardTriggers].
type commitGuard struct {
	isInstalled   bool
	triggers      guardTriggers
	commitAllowed atomic.Bool
}

func (g *commitGuard) Start(ctx context.Context, c *sqlx.Conn) error {
	err := c.Raw(func(conn any) error {
		register, ok := findRegisterCommitHook(conn)
		if ok {
			hook := reflect.ValueOf(g.commitHook)
			if !hook.CanConvert(register.Type().In(0)) {
				hook = reflect.ValueOf(func() int { return int(g.commitHook()) })
			}
			register.Call([]reflect.Value{hook})
		}
		g.isInstalled = ok
		return nil
	})
	if err == nil && !g.isInstalled {
		g.isInstalled = g.triggers.create(ctx, c)
	}
	return err
}

func (g *commitGuard) Begun(ctx context.Context, tx sqlconn.Tx) error {
	return g.triggers.allowWrites(ctx, tx)
}

func (*commitGuard) Arm(context.Context, sqlconn.Tx) error { return nil }

// commitHook is the commit hook. A result other than 0 turns the commit into a rollback.
func (g *commitGuard) commitHook() int32 {
	if g.commitAllowed.Load() {
		return 0
	}
	return 1
}

func (g *commitGuard) IsEffective() bool { return g.isInstalled }

func (g *commitGuard) AllowCommit() { g.commitAllowed.Store(true) }

func (g *commitGuard) Stop(ctx context.Context, c *sqlx.Conn) error {
	if err := g.triggers.drop(ctx, c); err != nil {
		return err
	}
	return c.Raw(func(conn any) error {
		if register, ok := findRegisterCommitHook(conn); ok {
			register.Call([]reflect.Value{reflect.Zero(register.Type().In(0))})
		}
		return nil
	})
}

// findRegisterCommitHook returns the method RegisterCommitHook of a connection, or of one that it wraps. The hook is a func() int32
// for modernc.org/sqlite, and a func() int for mattn/go-sqlite3. This package imports neither, so it uses reflection.
func findRegisterCommitHook(conn any) (register reflect.Value, ok bool) {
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

// wroteAfterRollback reports whether the last write of the connection has changed a row. A write that causes a rollback changes no
// row.
func wroteAfterRollback(ctx context.Context, tx sqlconn.Tx, _ bool) bool {
	found := false
	err := tx.Query(ctx, "SELECT changes() > 0", nil, func(scan func(...any) error) error { return scan(&found) })
	return err == nil && found
}
