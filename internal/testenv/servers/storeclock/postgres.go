package storeclock

import (
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// NewPostgres gives the case of tb a clock on PostgreSQL, and returns what to append to the URL of
// each of its connections. exec runs statements on the server.
//
// The driver converts the server's time to a number with date_part. A schema that precedes
// pg_catalog in the search path replaces that function, which works with every client and leaves
// the statements as they are. It costs the server more than [Clock.Rewriting], so only pgx uses it.
func (cs *Clocks) NewPostgres(tb testing.TB, exec func(tb testing.TB, statements string)) (urlParams string) {
	tb.Helper()
	schema := testenv.UniqueName() + "_clock"
	c := cs.New(tb)
	defineFunction := func() string {
		return fmt.Sprintf(`CREATE OR REPLACE FUNCTION %s.date_part(text, timestamptz) RETURNS float8 LANGUAGE sql STABLE
			AS 'SELECT pg_catalog.date_part($1, $2) + CAST(%.3f AS float8)'`, schema, c.ahead().Seconds())
	}
	c.moved = func(tb testing.TB, _ time.Duration) { exec(tb, defineFunction()) }

	exec(tb, "CREATE SCHEMA "+schema+"; "+defineFunction())
	tb.Cleanup(func() { exec(tb, "DROP SCHEMA "+schema+" CASCADE") })
	return "&search_path=public," + schema + ",pg_catalog"
}
