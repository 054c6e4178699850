package idemsql

import (
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/internal/testenv"
)

// Otherwise, a completion that finds no claim would be sent to the same table twice. The test
// pretends that SQLite has a search path, so that this package's tests need no PostgreSQL client.
func TestQualifiedExecutorIsNotQualifiedAgain(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	withSearchPath := *s.db.dialect
	withSearchPath.SearchPath = &dialect.SearchPath{DefaultSchemaQuery: "SELECT 'main', '{main}'"}
	s.db.dialect = &withSearchPath
	testenv.Must(t, s.Migrate(t.Context()))

	once, ok := s.db.poolExecutor().forQualifiedTable()
	if !ok {
		t.Fatal("the store doesn't know its table's schema")
	}
	if twice, ok := once.forQualifiedTable(); ok || twice.statement(stmt.Complete) != once.statement(stmt.Complete) {
		t.Errorf("qualifying again returned %v and %s, want false and the same statement", ok, twice.statement(stmt.Complete).SQL)
	}
}
