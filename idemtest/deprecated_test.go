package idemtest

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
)

func TestProcessOperationKeepsTheDefaultsOfNewOperation(t *testing.T) { //nolint:tparallel // Explore runs its schedules in order
	t.Parallel()
	undeclared := errors.New("undeclared")
	Explore(t, func(p *Process) Call {
		op := p.Operation("payments", idem.AtLeastOnce)
		if !op.RecordsContext(t.Context(), undeclared) {
			t.Error("got an operation that stores only declared failures, want one that stores unrecognized errors too")
		}
		return Do(func(ctx context.Context) error {
			return idem.Do(ctx, "order-7", func(context.Context) error { return nil }, idem.On(op))
		})
	})
}
