package programs

import (
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
)

// breaks is the probability that the proxy cuts the connection at any given message.
const breaks = 0.002

// breaking returns the DSN of a proxy in front of the server. The proxy breaks connections at
// random.
func breaking(t testing.TB, dsn string) string {
	t.Helper()
	addr, with := addressed(t, dsn)
	return with(breakingProxy(t, addr))
}

// breakingProxy returns the address of such a proxy.
func breakingProxy(t testing.TB, addr string) string {
	t.Helper()
	p, err := faults.NewProxy(addr)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	p.Handle(func(faults.Message) faults.Fault {
		if rand.Float64() >= breaks {
			return faults.Pass
		}
		return []faults.Fault{faults.CutBefore, faults.CutWithin, faults.CutAfter}[rand.IntN(3)]
	})
	return p.Addr()
}

// addressed returns the address in a DSN, and a function that returns the DSN with another address.
func addressed(t testing.TB, dsn string) (addr string, with func(string) string) {
	t.Helper()
	if strings.Contains(dsn, "://") {
		u, err := url.Parse(dsn)
		testenv.Must(t, err)
		return u.Host, func(other string) string {
			u.Host = other
			return u.String()
		}
	}
	c, err := mysql.ParseDSN(dsn)
	testenv.Must(t, err)
	return c.Addr, func(other string) string {
		c.Addr = other
		return c.FormatDSN()
	}
}
