package idemtest

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// unsafeStore stands for a test database that trades durability for speed.
type unsafeStore struct{ driver.Driver }

func (s unsafeStore) Unwrap() driver.Driver { return s.Driver }

func (unsafeStore) Verify(context.Context, driver.VerifyParams) (driver.VerifyResult, error) {
	return driver.VerifyResult{}, driver.ErrUnfit
}

func TestSimulatedCallDoesNotVerifyItsStore(t *testing.T) {
	t.Parallel()
	open := func(testing.TB) driver.Driver { return unsafeStore{stores.Memory(t)} }
	w := playSchedule(t, func(p *Process) Call { return Func(paymentWith(p, idem.UntilDone(), false)) }, faultSchedule{}, WithStore(open))
	if report := w.failureReport(); report != "" {
		t.Errorf("got the report\n%s", report)
	}
}
