package tests_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

var mysqlAddress = regexp.MustCompile(`tcp\(([^)]*)\)`)

// addressed returns the address in a DSN, and a function that replaces the address.
func addressed(t testing.TB, dsn string) (addr string, with func(string) string) {
	t.Helper()
	if m := mysqlAddress.FindStringSubmatch(dsn); m != nil {
		return m[1], func(other string) string { return strings.Replace(dsn, m[0], "tcp("+other+")", 1) }
	}
	u, err := url.Parse(dsn)
	testenv.Must(t, err)
	return u.Host, func(other string) string {
		v := *u
		v.Host = other
		return v.String()
	}
}

// through opens another store on the table of b. It has one connection, which goes through a proxy.
func (s server) through(t testing.TB, b *testStore, opts ...idemsql.Option) (*testStore, *faults.Proxy) {
	t.Helper()
	addr, with := addressed(t, b.path)
	p, err := faults.NewProxy(addr)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	db := s.pool(t, with(p.Addr()))
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { _ = db.Close() })
	opts = append(s.options(b.table), opts...)
	store, err := idemsql.New(t.Context(), db, opts...)
	testenv.Must(t, err)
	return &testStore{Store: store, t: t, db: db, path: b.path, table: b.table, opts: opts}, p
}
