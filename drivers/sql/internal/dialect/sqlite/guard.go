package sqlite

import (
	"context"
	"reflect"
	"sync/atomic"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// commitGuard uses SQLite's commit hook to reject every commit until AllowCommit is called
// (https://www.sqlite.org/c3ref/commit_hook.html). If the hook is out of reach, it falls back to
// [guardTriggers].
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

// commitHook turns a commit into a rollback by returning a nonzero value.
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

// findRegisterCommitHook finds the RegisterCommitHook method on conn or a connection that it wraps.
// It uses reflection because this package imports no Go driver, and the hook's type varies: func()
// int32 for modernc.org/sqlite, and func() int for mattn/go-sqlite3.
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

// wroteAfterRollback checks whether the connection's last write changed a row. The write that
// causes a rollback changes none, so any change must come from a later one.
func wroteAfterRollback(ctx context.Context, tx sqlconn.Tx, _ bool) bool {
	found := false
	err := tx.Query(ctx, "SELECT changes() > 0", nil, func(scan func(...any) error) error { return scan(&found) })
	return err == nil && found
}
