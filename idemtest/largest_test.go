package idemtest

import (
	"context"
	"math"
	"testing"

	"github.com/idem-go/idem"
)

func TestSecondFaultAcceptsTheLargestInteger(t *testing.T) { //nolint:tparallel // Explore creates the subtests
	t.Parallel()
	Explore(t, func(p *Process) Call {
		charge := p.Effect("charge", Keyed())
		return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) { return charge.Do(ctx, "order-7") })
	}, WithSecondFault(math.MaxInt))
}
