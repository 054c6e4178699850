package tests_test

import (
	"regexp"
	"testing"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// newHostedDatabase returns a store without tables, in a database of its own. The schema gives
// its new tables to roles, as on Supabase.
func newHostedDatabase(t *testing.T, schema, roles string) *testStore {
	t.Helper()
	s, name := servers["postgres"], testenv.UniqueName()
	admin := s.open(t)
	// Roles belong to the whole server, so they stay for any other process that's running this test.
	for _, role := range []string{"anon", "anonymous", "web_anon", "authenticated"} {
		admin.db.MustExec("DO $$ BEGIN CREATE ROLE " + role + "; EXCEPTION WHEN duplicate_object OR unique_violation THEN END $$")
	}
	admin.db.MustExec("CREATE DATABASE " + name)
	t.Cleanup(func() { admin.db.MustExec("DROP DATABASE " + name + " WITH (FORCE)") })

	b := s.openTable(t, admin.path+"&dbname="+name+"&search_path="+schema, "records")
	b.db.MustExec("CREATE SCHEMA IF NOT EXISTS " + schema + "; GRANT USAGE ON SCHEMA " + schema + " TO " + roles +
		"; ALTER DEFAULT PRIVILEGES IN SCHEMA " + schema + " GRANT ALL ON TABLES TO " + roles)
	return b
}

func (b *testStore) isOpenTo(role string) (isOpen bool) {
	b.t.Helper()
	testenv.Must(b.t, b.db.Get(&isOpen, `SELECT has_table_privilege($1, 'records', 'SELECT, DELETE')
		OR has_table_privilege($1, 'records_version', 'INSERT')`, role))
	return isOpen
}

func TestNewTableIsKeptFromHTTPClients(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		schema, role string
		wantOpen     bool
	}{
		{"public", "anon", false},
		{"public", "anonymous", false},
		{"api", "web_anon", false},
		{"public", "authenticated", false},
		{"private", "authenticated", true}, // the application's own transactions switch to it
		{"public", "pg_monitor", true},     // stands for any other role
	} {
		b := newHostedDatabase(t, c.schema, c.role)
		store, err := idemsql.Open(t.Context(), b.db, b.opts...)
		testenv.Must(t, err)
		testenv.Must(t, testenv.ErrorOf(verify(store, driver.AtMostOnce)))
		if got := b.isOpenTo(c.role); got != c.wantOpen {
			t.Errorf("%s can use the tables in %s: %t, want %t", c.role, c.schema, got, c.wantOpen)
		}
	}
}

func TestExposedTableIsRefusedUntilTheAdviceIsFollowed(t *testing.T) {
	t.Parallel()
	b := newHostedDatabase(t, "public", "anon, authenticated")
	testenv.Must(t, b.Migrate(t.Context()))
	const expose = "GRANT ALL ON records, records_version TO anon, authenticated"

	b.db.MustExec(expose)
	refusal := b.wantCallRefusal("HTTP API")
	b.db.MustExec(regexp.MustCompile(`REVOKE [^(]*`).FindString(refusal))
	if _, err := verify(b.Store, driver.AtMostOnce); err != nil || b.isOpenTo("anon") || b.isOpenTo("authenticated") {
		t.Errorf("after the REVOKE: got %v, want a private table", err)
	}

	// docs/reference/stores.md#privileges has this policy.
	b.db.MustExec(expose + `; ALTER TABLE records ENABLE ROW LEVEL SECURITY;
		DO $$ BEGIN EXECUTE format('CREATE POLICY service ON records USING (session_user = %L)', session_user); END $$`)
	testenv.Must(t, testenv.ErrorOf(verify(b.Store, driver.ExactlyOnce)))
	tx := b.db.MustBegin()
	defer tx.Rollback() //nolint:errcheck // nothing was to be committed
	tx.MustExec("SET LOCAL ROLE authenticated")
	testenv.Must(t, testenv.ErrorOf(withTransaction(b.Join(t.Context(), tx), b, claimOf("order"))))

	var visible int
	tx.MustExec("SET LOCAL SESSION AUTHORIZATION authenticated")
	if err := tx.Get(&visible, "SELECT count(*) FROM records"); visible != 0 || err != nil {
		t.Errorf("another login sees %d records (%v), want none", visible, err)
	}
}
