package timeouts

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// store is the memory store with transactions that hold only the record. That's enough to see
// whether a transport commits or rolls back.
type store struct {
	*idemmemory.Store
	traits.Holder
}

func newStore(t *testing.T, marks *ledger) store {
	t.Helper()
	memory, err := idemmemory.New()
	testenv.Must(t, err)
	return store{Store: memory, Holder: traits.NewHolder(traits.Traits{CommitMarks: marks})}
}

func (s store) Capabilities() driver.Capabilities {
	capabilities := s.Store.Capabilities()
	capabilities.Guarantees = driver.GuaranteeSet(driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce)
	return capabilities
}

func (s store) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	uncanceled := context.WithoutCancel(ctx)
	p.Claim.Guarantee = driver.AtLeastOnce
	res.Claim, err = s.Claim(uncanceled, p.Claim)
	if err != nil || res.Claim.Decision != driver.DecisionClaimed {
		return res, err
	}

	committed := false
	defer func() {
		if !committed {
			_, rollbackErr := s.Release(uncanceled, driver.ReleaseParams{Key: p.Claim.Key, Token: p.Claim.Token})
			err = errors.Join(err, rollbackErr)
		}
	}()
	outcome, err := fn(context.WithValue(ctx, driver.TransactionKey{}, s), res.Claim)
	if err != nil {
		return res, err
	}
	committed = true
	res.Complete, err = s.Complete(uncanceled, outcome)
	return res, err
}
