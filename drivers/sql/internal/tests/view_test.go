package tests_test

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRefusalOfAViewSaysThatItIsOne(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, base *testStore) {
		t.Helper()
		view, table := testenv.UniqueName(), cmp.Or(base.table, "idem_records")
		for _, suffix := range []string{"", "_version"} {
			base.db.MustExec("CREATE VIEW " + view + suffix + " AS SELECT * FROM " + table + suffix) //nolint:unqueryvet // the view needs every column
			t.Cleanup(func() { base.db.MustExec("DROP VIEW " + view + suffix) })
		}

		s, err := idemsql.Open(t.Context(), base.db, idemsql.WithTable(view))
		if err == nil {
			_, err = verify(s, driver.AtLeastOnce)
		}
		if !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), view+" is a view") {
			t.Errorf("got %v, want ErrUnfit because it's a view", err)
		}
	})
}
