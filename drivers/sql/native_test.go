package idemsql

import (
	"database/sql"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
)

// otherClientsTx is a transaction that database/sql didn't begin.
type otherClientsTx struct{ nativesql.Tx }

func TestJoinRecognizesItsTransactionAmongThoseOfAnyClient(t *testing.T) {
	t.Parallel()
	standard := func(tx *sql.Tx) nativesql.Tx { return sqlconn.StandardTx{Tx: &sqlx.Tx{Tx: tx}} }
	first, second, native := new(sql.Tx), new(sql.Tx), new(otherClientsTx)
	for name, row := range map[string]struct {
		joined, next nativesql.Tx
		want         bool
	}{
		"the same sql.Tx, wrapped twice": {standard(first), standard(first), true},
		"another sql.Tx":                 {standard(first), standard(second), false},
		"the same native one":            {native, native, true},
		"a sql.Tx after a native one":    {native, standard(first), false},
		"a native one after a sql.Tx":    {standard(first), native, false},
	} {
		if got := sameTx(row.joined, row.next); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}
