package tests_test

import (
	"testing"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestStoresOverlapOnlyIfTheirTablesCanBeTheSame(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	on := func(table string) *idemsql.Store { return s.openTable(t, testenv.Backend(t, s.backend), table).Store }
	plain, inShop := on(idemsql.DefaultTable), on("shop."+idemsql.DefaultTable)
	for name, c := range map[string]struct {
		a, b *idemsql.Store
		want bool
	}{
		"one names the schema":    {plain, inShop, true},
		"both name it":            {inShop, inShop, true},
		"different schemas":       {inShop, on("bank." + idemsql.DefaultTable), false},
		"another database system": {plain, setup(t).Store, false},
	} {
		there, back := c.a.Overlaps(driver.OverlapParams{Other: c.b}), c.b.Overlaps(driver.OverlapParams{Other: c.a})
		if there.Overlap != c.want || back.Overlap != c.want {
			t.Errorf("%s: got %t and %t, want %t", name, there.Overlap, back.Overlap, c.want)
		}
	}
}

func TestTransactionIsJoinedOnlyByStoresOnItsPool(t *testing.T) {
	t.Parallel()
	b := setup(t)
	tx := b.db.MustBegin()
	defer func() { _ = tx.Rollback() }()
	joined := b.Join(t.Context(), tx).Value(driver.TransactionKey{}).(interface{ JoinedBy(d driver.Driver) bool })
	for d, want := range map[driver.Driver]bool{b.Store: true, setup(t).Store: false, struct{ driver.Driver }{}: false} {
		if got := joined.JoinedBy(d); got != want {
			t.Errorf("%T: got %t, want %t", d, got, want)
		}
	}
}
