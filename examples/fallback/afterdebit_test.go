package fallback

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
)

// countingProvider charges every request, and its search never works.
type countingProvider struct {
	httpProvider
	charges int
}

func (p *countingProvider) Charge(_ context.Context, key string, _ Order) (Receipt, error) {
	p.charges++
	return Receipt{ID: key}, nil
}

// unreachableProvider refuses every connection.
type unreachableProvider struct{ httpProvider }

func (unreachableProvider) Charge(ctx context.Context, key string, order Order) (Receipt, error) {
	return simulatedProvider{rejects: errRefused}.Charge(ctx, key, order)
}

func TestNestedPaymentFallsBackDaysAfterADebitBegan(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := idemtest.OpenSQLite(t, "sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "test.db")))
		must(db.ExecContext(t.Context(), "CREATE TABLE orders (id TEXT PRIMARY KEY, paid BOOLEAN)"))
		adyen := new(countingProvider)
		s := &Shop{Rank: stripeFirst, Clients: map[string]Client{"stripe": unreachableProvider{}, "adyen": adyen}}
		must(0, s.SetUp(t.Context(), must(idemsql.Open(t.Context(), db))))

		failsAt := time.Now().Add(5 * 24 * time.Hour)
		send := func(context.Context, string) (Receipt, error) { return Receipt{}, &idem.Waiting{ID: "debit-1"} }
		find := func(context.Context, string) (Receipt, bool, error) {
			if time.Now().Before(failsAt) {
				return Receipt{}, true, &idem.Waiting{ID: "debit-1"}
			}
			return Receipt{}, true, ErrDeclined
		}
		bill := must(idem.Wrap(s.Payments, "bill", idem.KeyOf(func(o Order) string { return o.ID }), func(ctx context.Context, o Order) (Receipt, error) {
			receipt, err := idem.StepWithLookup(ctx, "debit", cards, send, find)
			if errors.Is(err, ErrDeclined) {
				return s.Pay(ctx, o)
			}
			return receipt, err
		}, idem.UntilDone(), idem.WithoutFingerprint()))

		_, _ = bill(t.Context(), order)
		for range 12 {
			time.Sleep(12 * time.Hour)
			must(0, s.Payments.ResumeOnce(t.Context()))
		}
		if _, err := bill(t.Context(), order); err != nil || adyen.charges != 1 {
			t.Errorf("got %v after %d charges at the second provider, want success after one", err, adyen.charges)
		}
	})
}
