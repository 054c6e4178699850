package dialect

import (
	"slices"
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/row/param"
)

func TestRepeatedParameterIsSentOnceIfPlaceholdersAreNumbered(t *testing.T) {
	t.Parallel()
	for prefix, want := range map[string]Statement{
		"":  {SQL: "SELECT ?, ?, ? FROM records", Params: []param.Param{param.Scope, param.ID, param.Scope}},
		"$": {SQL: "SELECT $1, $2, $1 FROM records", Params: []param.Param{param.Scope, param.ID}},
	} {
		got := (&Dialect{PlaceholderPrefix: prefix}).Compile("SELECT :scope, :id, :scope FROM {table}", "records")
		if got.SQL != want.SQL || !slices.Equal(got.Params, want.Params) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// Otherwise, a statement would bind the wrong argument, or a migration would silently do nothing.
func TestMistakeInADialectsSourcesPanics(t *testing.T) {
	t.Parallel()
	for name, load := range map[string]func(){
		"an unknown parameter": func() { new(Dialect).Compile("SELECT :typo", "records") },
		"no migrations":        func() { new(Schema).Steps("records") },
		"a missing file":       func() { new(Schema).readStatements("schema/0001_records.down.sql", "records") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			defer func() {
				if recover() == nil {
					t.Error("got no panic")
				}
			}()
			load()
		})
	}
}
