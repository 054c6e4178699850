package allstores

import (
	"bytes"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/testenv"
)

// Contains reports whether a record at the place contains the text. It reads the server, and does not ask the driver.
func (p Place) Contains(tb testing.TB, text []byte) bool {
	tb.Helper()

	server, err := p.Dial()
	testenv.Must(tb, err)

	defer server.Close()

	if server.DB == nil {
		return RedisContains(tb, server.Redis, p.Table+":", text)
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

// RedisContains reports whether a string whose key has the prefix contains the text.
func RedisContains(tb testing.TB, client rueidis.Client, prefix string, text []byte) bool {
	tb.Helper()

	for _, node := range client.Nodes() {
		keys, err := node.Do(tb.Context(), node.B().Keys().Pattern(prefix+"[0-9]*").Build()).AsStrSlice()
		testenv.Must(tb, err)

		for _, key := range keys {
			value, err := client.Do(tb.Context(), client.B().Get().Key(key).Build()).AsBytes()
			if !rueidis.IsRedisNil(err) {
				testenv.Must(tb, err)
			}

			if bytes.Contains(value, text) {
				return true
			}
		}
	}

	return false
}
