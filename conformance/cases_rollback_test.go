package conformance

import (
	"context"
	"testing"

	"github.com/idem-go/idem/driver"
)

// After Interrupt, a pool can hand out a broken connection, and a driver doesn't have to retry on
// another one.
func TestTransactionMayFailToBeginAfterAnInterrupt(t *testing.T) {
	t.Parallel()
	const name = "rollback/cut-commit-is-told-as-it-is"
	var f fault
	f.transact = func(
		m *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc,
	) (driver.TransactResult, error) {
		m.seen[p.Claim.Key]++
		if isFirstCallOfRound := m.seen[p.Claim.Key] == 1; isFirstCallOfRound && len(m.seen)%2 == 0 {
			return driver.TransactResult{}, driver.ErrConflict
		}
		return next(ctx, p, fn)
	}
	if r := f.runCase(t, name); r.Failed() {
		t.Errorf("%s failed:\n%s", name, r.text())
	}
}
