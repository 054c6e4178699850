package idemdynamodb_test

import (
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

func TestManualShowsWhatIsTested(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/stores.md")
	testenv.Must(t, err)
	source, err := os.ReadFile("debit_test.go")
	testenv.Must(t, err)
	_, debitCode, _ := strings.Cut(string(source), "\nvar ")

	if debitCode == "" || !strings.Contains(string(page), debitCode) {
		t.Errorf("the page lacks this code:\n%s", debitCode)
	}

	table, err := os.ReadFile("../../examples/dynamodb/table.json")
	testenv.Must(t, err)
	if strings.TrimSpace(string(table)) != strings.TrimSpace(dynamo.TableDefinition) {
		t.Errorf("table.json differs from the table that the tests create:\n%s", dynamo.TableDefinition)
	}
}
