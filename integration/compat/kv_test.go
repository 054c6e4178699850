package compat_test

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// kv is the name of a store of package idemkv, and what its place has instead of the name of a SQL
// driver. Its backend is a table in a SQLite file.
const kv = "kv"

func newKVPlace(t *testing.T) allstores.Place {
	t.Helper()
	place := allstores.Place{Driver: kv, DSN: allstores.NewPlace(t, testenv.SQLite).DSN}
	db := backendOf(t, place)
	db.MustExec("CREATE TABLE pairs (name TEXT PRIMARY KEY, value BLOB, revision TEXT)")
	db.MustExec("CREATE TABLE clock (behind INTEGER)")
	return place
}

func backendOf(t *testing.T, place allstores.Place) *sqlx.DB {
	t.Helper()
	return dial(t, allstores.Place{Driver: "sqlite", DSN: place.DSN}).DB
}

func dumpKV(t *testing.T, place allstores.Place) map[string]string {
	t.Helper()
	var rows []struct {
		Name  string `db:"name"`
		Value []byte `db:"value"`
	}
	testenv.Must(t, backendOf(t, place).Select(&rows, "SELECT name, value FROM pairs"))

	pairs := map[string]string{}
	for _, row := range rows {
		pairs[row.Name] = hex.EncodeToString(row.Value)
	}
	return pairs
}

// restoreKV leaves the times in the records as they are, and sets the clock of the store back
// instead.
func restoreKV(t *testing.T, place allstores.Place, pairs map[string]string, shift time.Duration) {
	t.Helper()
	tx := backendOf(t, place).MustBegin()
	tx.MustExec("INSERT INTO clock VALUES (?)", shift)
	for name, value := range pairs {
		tx.MustExec("INSERT INTO pairs VALUES (?, ?, 'restored')", name, unhex(t, value))
	}
	testenv.Must(t, tx.Commit())
}
