package allstores

import (
	"bytes"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/rediskeys"
)

// Contains reports whether a record at the place contains the text. It reads the server, and does
// not ask the driver.
func (p Place) Contains(tb testing.TB, text []byte) bool {
	tb.Helper()

	server, err := p.Dial()
	testenv.Must(tb, err)

	defer server.Close()

	if server.DB == nil {
		return rediskeys.Contain(tb, server.Redis, p.Table+":", text)
	}

	return TableContains(tb, server.DB, p.Table, text)
}

// TableContains reports whether an outcome in the table of a SQL store contains the text.
func TableContains(tb testing.TB, db *sqlx.DB, table string, text []byte) bool {
	tb.Helper()

	var outcomes [][]byte

	testenv.Must(tb, db.SelectContext(tb.Context(), &outcomes, "SELECT outcome FROM "+table))

	return bytes.Contains(bytes.Join(outcomes, nil), text)
}
