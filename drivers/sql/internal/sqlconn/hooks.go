package sqlconn

import (
	"reflect"

	"github.com/idem-go/idem/internal/failure"
)

// MayRunHooks reports whether the application's code can run between two requests on c, such as in
// a wrapper's BeginTx. It's false only for clients that are known to allow none. Hooks that run
// when a connection is opened or borrowed don't count, because they're done by now.
func (c *Conn) MayRunHooks() bool {
	if c.sql == nil {
		return c.nativeConn.Traceable == nil || c.nativeConn.Traceable.IsTraced()
	}
	mayRun := true
	_ = c.sql.Raw(func(inner any) error {
		mayRun = !failure.DeclaredIn(inner, failure.MySQLClient, "github.com/lib/pq") && !isUntracedPgx(inner)
		return nil
	})
	return mayRun
}

// isUntracedPgx reports whether conn is a *stdlib.Conn for which conn.Conn().Config().Tracer is nil.
// A tracer receives the connection, so it can send statements of its own. This uses reflection
// because the package must not import pgx.
func isUntracedPgx(conn any) (untraced bool) {
	if !failure.DeclaredIn(conn, "github.com/jackc/pgx/v5/stdlib") {
		return false
	}
	defer func() { _ = recover() }() // reflect panics if a method or field is missing

	native := reflect.ValueOf(conn).MethodByName("Conn").Call(nil)[0]
	config := native.MethodByName("Config").Call(nil)[0]
	return config.Elem().FieldByName("Tracer").IsNil()
}
