package histories_test

import (
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/drift"
)

func TestStoresWithoutAServerAnswerAsTheRulesDo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		drift.Check(t, tiny.New(), 1000)
		drift.Check(t, stores.Memory(t), 1000)
	})
}

func TestStatementsAndScriptsAnswerAsTheRulesDo(t *testing.T) {
	t.Parallel()
	for _, backend := range []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL, testenv.MariaDB, testenv.Redis} {
		t.Run(string(backend), func(t *testing.T) {
			t.Parallel()
			drift.Check(t, allstores.NewPlace(t, backend).Open(t).Driver, 100)
		})
	}
}
