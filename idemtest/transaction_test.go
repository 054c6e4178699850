package idemtest_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestTransactionalEffectCountsAsAUseOfTheTransaction(t *testing.T) {
	t.Parallel()
	observer := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeTransaction {
			t.Errorf("got the notice %v, want none", n.Err)
		}
	}})
	onSQLite := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		return stores.Open(tb, testenv.SQLite)
	})

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		op := p.Operation("deposits", idem.ExactlyOnce, observer)
		book := p.Effect("book", idemtest.Transactional())
		return idemtest.Func(func(ctx context.Context) (string, error) {
			return idem.Execute(ctx, "k", func(ctx context.Context) (string, error) { return book.Do(ctx, "") }, idem.On(op))
		})
	}, onSQLite)
}
