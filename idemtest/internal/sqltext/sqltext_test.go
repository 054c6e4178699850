package sqltext_test

import (
	"testing"

	"github.com/idem-go/idem/idemtest/internal/sqltext"
)

func wantSummaries(t *testing.T, kind sqltext.Kind, names map[string]string) {
	t.Helper()
	for text, name := range names {
		if got := sqltext.Summarize(text); got.Kind != kind || got.Name != name {
			t.Errorf("%s: got %+v, want the kind %d and the name %q", text, got, kind, name)
		}
	}
}

func TestWriteIsNamedByItsVerbAndTable(t *testing.T) {
	t.Parallel()
	wantSummaries(t, sqltext.Write, map[string]string{
		"insert into payments (amount) values (1)":                                                                  "INSERT payments",
		"-- name: Pay :exec\nINSERT INTO payments VALUES ($1)":                                                      "INSERT payments",
		"# MySQL's comment\nDELETE FROM carts":                                                                      "DELETE carts",
		"/* DELETE FROM carts */ UPDATE accounts SET balance = 0":                                                   "UPDATE accounts",
		`UPDATE "tenant-7"."user accounts" SET balance = 0`:                                                         "UPDATE user accounts",
		"UPDATE LOW_PRIORITY IGNORE `shop`.`accounts` SET balance = 0":                                              "UPDATE accounts",
		"INSERT OR REPLACE INTO cuentas_año VALUES (1)":                                                             "INSERT cuentas_año",
		`DELETE FROM ONLY "only"`:                                                                                   "DELETE only",
		"REPLACE INTO carts VALUES (1)":                                                                             "REPLACE carts",
		"MERGE INTO accounts USING changes ON true":                                                                 "MERGE accounts",
		"SET LOCAL lock_timeout = '1s'; UPDATE accounts SET n = 1":                                                  "UPDATE accounts",
		"WITH due AS (SELECT 1 FROM bills) DELETE FROM carts":                                                       "DELETE carts",
		"WITH a AS (SELECT 1 FROM bills FOR UPDATE), b AS (UPDATE accounts SET n = 1 RETURNING id) SELECT * FROM b": "UPDATE accounts",
	})
}

func TestReadIsNotTakenForAWrite(t *testing.T) {
	t.Parallel()
	wantSummaries(t, sqltext.Other, map[string]string{
		"SELECT balance FROM accounts FOR UPDATE":                            "SELECT accounts",
		"SELECT balance FROM accounts WHERE (id = 1) FOR UPDATE OF accounts": "SELECT accounts",
		"SELECT lower(replace(name, 'a', 'b')) FROM users":                   "SELECT users",
		"SELECT '; DELETE FROM carts', $$; DELETE FROM carts$$ FROM users":   "SELECT users",
		`SELECT count("update") total FROM users`:                            "SELECT users",
		"SELECT extract(epoch FROM paid_at) FROM payments":                   "SELECT payments",
		"SELECT count(*) FROM (SELECT 1 FROM payments) AS paid":              "SELECT payments",
		"(SELECT 1 FROM bills) UNION (SELECT 1 FROM carts)":                  "SELECT bills",
		"WITH due AS (SELECT 1) SELECT * FROM bills":                         "SELECT bills",
		"SELECT pg_advisory_lock(7)":                                         "SELECT",
		"RELEASE SAVEPOINT sp8412":                                           "RELEASE",
		"-- ping":                                                            "statement",
	})
}

func TestTransactionControlIsRecognized(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]sqltext.Summary{
		"begin isolation level serializable": {Kind: sqltext.Begin, Name: "BEGIN"},
		"START TRANSACTION":                  {Kind: sqltext.Begin, Name: "BEGIN"},
		"commit;":                            {Kind: sqltext.Commit, Name: "COMMIT"},
		"END":                                {Kind: sqltext.Commit, Name: "COMMIT"},
		"ROLLBACK WORK":                      {Kind: sqltext.Rollback, Name: "ROLLBACK"},
		`SAVEPOINT "SP8412";`:                {Kind: sqltext.Savepoint, Name: "SAVEPOINT", Savepoint: "sp8412"},
		"rollback to savepoint sp8412":       {Kind: sqltext.RollbackToSavepoint, Name: "ROLLBACK TO SAVEPOINT", Savepoint: "sp8412"},
		"ROLLBACK TO sp8412":                 {Kind: sqltext.RollbackToSavepoint, Name: "ROLLBACK TO SAVEPOINT", Savepoint: "sp8412"},
	} {
		if got := sqltext.Summarize(text); got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

func FuzzEveryTextHasAName(f *testing.F) {
	for _, text := range []string{"", `""`, "UPDATE", `UPDATE ""`, "INSERT INTO a.", "SELECT ') FROM", "/*", "SAVEPOINT", "\xff"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := sqltext.Summarize(text); got.Name == "" {
			t.Errorf("%q: got %+v, want a name", text, got)
		}
	})
}
