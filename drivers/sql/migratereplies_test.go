package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/testenv"
)

// schemaReplies holds the replies to a migration that differ from those for an up-to-date schema.
// Its keys are "lock", "begin", "versionTables", "version", and "columns".
type schemaReplies map[string]stubReply

func columnsReply(names ...string) (reply stubReply) {
	for _, name := range names {
		reply.rows = append(reply.rows, []sqldriver.Value{name})
	}
	return reply
}

func (r schemaReplies) server(t *testing.T, d Dialect) *stubServer {
	t.Helper()
	all := schemaReplies{
		"lock": stubRow(1), "versionTables": stubRow(1), "version": stubRow(1),
		"columns": columnsReply(slices.Insert(slices.Clone(version1Columns), 2, "owner")...),
	}
	maps.Copy(all, r)

	server := newStubServer(t, d, nil)
	schema, expand := d.definition().Schema, server.store.db.table.expand
	server.set(stubReplies{
		"GET_LOCK":                     all["lock"],
		"BEGIN":                        all["begin"],
		expand(schema.HasVersionTable): all["versionTables"],
		"max(version)":                 all["version"],
		expand(schema.Columns):         all["columns"],
	})
	return server
}

// changes returns the first words of the statements so far that change the schema or end a
// transaction.
func (s *stubServer) changes() string {
	var words []string
	for _, r := range s.requests("") {
		word, _, _ := strings.Cut(strings.TrimSpace(r.text), " ")
		if slices.Contains([]string{"CREATE", "ALTER", "INSERT", "COMMIT", "ROLLBACK"}, word) {
			words = append(words, word)
		}
	}
	return strings.Join(slices.Compact(words), " ")
}

func TestMigrationChangesOnlyWhatItKnowsToBeMissing(t *testing.T) {
	t.Parallel()
	none, firstFormat := stubRow(0), columnsReply(version1Columns...)
	locked := stubReply{err: errDeadlock}
	for name, c := range map[string]struct {
		dialect Dialect
		replies schemaReplies
		want    string
		err     error
	}{
		"up to date":          {SQLite, schemaReplies{}, "COMMIT", nil},
		"the first format":    {SQLite, schemaReplies{"columns": firstFormat}, "ALTER COMMIT", nil},
		"no version row":      {SQLite, schemaReplies{"version": none}, "COMMIT INSERT", nil},
		"no version table":    {SQLite, schemaReplies{"versionTables": stubRow(0).then(stubRow(1))}, "CREATE INSERT COMMIT", nil},
		"a failed last check": {SQLite, schemaReplies{"version": stubRow(1).then(stubReply{err: errDiskFull})}, "COMMIT", nil},

		"locked and up to date":      {SQLite, schemaReplies{"begin": locked}, "", nil},
		"locked and outdated":        {SQLite, schemaReplies{"begin": locked, "columns": firstFormat}, "ROLLBACK", errDeadlock},
		"locked, with a failed read": {SQLite, schemaReplies{"begin": locked, "version": stubRow(1).interrupted()}, "ROLLBACK", errDeadlock},
		"locked on a server":         {PostgreSQL, schemaReplies{"begin": locked}, "ROLLBACK", errDeadlock},

		"an interrupted lock": {MySQL, schemaReplies{"lock": stubRow(1).interrupted()}, "", errDiskFull},
		"interrupted tables":  {SQLite, schemaReplies{"versionTables": stubRow(1).interrupted()}, "ROLLBACK", errDiskFull},
		"interrupted columns": {SQLite, schemaReplies{"version": none, "columns": firstFormat.interrupted().then(firstFormat)}, "ROLLBACK", errDiskFull},
	} {
		server := c.replies.server(t, c.dialect)
		// Only SQLite's own errors could report that it's locked.
		d := *server.store.db.dialect
		d.KindOf = failure.Postgres
		server.store.db.dialect = &d

		if err := server.store.migrator.migrate(t.Context()); server.changes() != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %q and %v, want %q and %v", name, server.changes(), err, c.want, c.err)
		}
	}
}

func TestMigrationRestoresTheSettingOfItsConnection(t *testing.T) {
	t.Parallel()
	server := schemaReplies{}.server(t, MySQL)
	server.store.db.clusterSyncSetting = &sqlconn.Setting{On: "SET sync = 1", Off: "SET sync = DEFAULT"}
	testenv.Must(t, server.store.Migrate(t.Context()))
	if sent := server.requests(""); sent[len(sent)-1].text != "SET sync = DEFAULT" {
		t.Errorf("the last statement is %q, want one that restores the setting", sent[len(sent)-1].text)
	}
}

func TestMigrationFailsIfItCannotFindItsTableAfterward(t *testing.T) {
	t.Parallel()
	server := schemaReplies{}.server(t, PostgreSQL)
	db := &server.store.db
	server.set(stubReplies{db.table.expand(db.dialect.SearchPath.DefaultSchemaQuery): {err: errDiskFull}})
	if err := server.store.Migrate(t.Context()); !errors.Is(err, errDiskFull) {
		t.Errorf("got %v, want %v", err, errDiskFull)
	}
}

func TestMigrationLearnsTheFormatOnceAndForAll(t *testing.T) {
	t.Parallel()
	store := schemaReplies{}.server(t, SQLite).store
	testenv.Must(t, store.Migrate(t.Context()))
	testenv.Must(t, store.DB().Close())
	may := firstFormatOf(store).MayHaveRecords(t.Context())
	if is, err := firstFormatOf(store).Recognizes(t.Context(), driver.Record{}); may || is || err != nil {
		t.Errorf("got %t, %t, and %v, want no first format", may, is, err)
	}
}

func TestFormatStaysUnknownIfTheColumnsCannotBeRead(t *testing.T) {
	t.Parallel()
	unreadable := schemaReplies{"columns": stubRow(nil)}.server(t, SQLite).store
	closed := schemaReplies{}.server(t, SQLite).store
	testenv.Must(t, closed.DB().Close())
	for _, store := range []*Store{unreadable, closed} {
		if _, err := firstFormatOf(store).Recognizes(t.Context(), driver.Record{}); err == nil || !firstFormatOf(store).MayHaveRecords(t.Context()) {
			t.Errorf("got %v, want an error that rules nothing out", err)
		}
	}
}

func TestVerifyJudgesATableOnlyByACompleteListOfColumns(t *testing.T) {
	t.Parallel()
	firstFormat := columnsReply(version1Columns...)
	for complete, columns := range map[bool]stubReply{true: firstFormat, false: firstFormat.interrupted()} {
		store := schemaReplies{"columns": columns}.server(t, SQLite).store
		conn, err := store.DB().Conn(t.Context())
		testenv.Must(t, err)
		if err := store.migrator.verifyFirstFormat(t.Context(), conn); (err != nil) != complete {
			t.Errorf("with a complete list: %t, the format's check returned %v", complete, err)
		}
		if err := store.migrator.missingSchemaError(t.Context(), conn); strings.Contains(err.Error(), "exists but") != complete {
			t.Errorf("with a complete list: %t, the version's check returned %v", complete, err)
		}
		testenv.Must(t, conn.Close())
	}
}
