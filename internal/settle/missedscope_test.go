package settle_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// callWrapped wraps a function under name, and calls it for order-7.
func callWrapped(t *testing.T, op *idem.Operation, name string, opts ...idem.WrapOption) {
	t.Helper()
	pay, err := idem.Wrap(op, name, idem.KeyOf(strings.Clone), func(context.Context, string) (int, error) { return 1, nil }, opts...)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(pay(t.Context(), "order-7")))
}

func TestForgetWithoutTheFunctionsNameSaysWhichScopeHasTheKey(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		store  func(op *idem.Operation)
		scopes []idem.KeyOption
	}{
		"charge": {func(op *idem.Operation) { callWrapped(t, op, "charge") }, nil},
		"refund": {func(op *idem.Operation) { callWrapped(t, op, "refund", idem.WithScope("ann")) }, []idem.KeyOption{idem.WithScope("ann")}},
		"send": {func(op *idem.Operation) {
			send, err := idem.Later(op, "send", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })
			testenv.Must(t, err)
			testenv.Must(t, errors.Join(send(t.Context(), "order-7"), op.Drain(t.Context())))
		}, nil},
	} {
		op := memoryOperation(t, idem.AtLeastOnce)
		row.store(op)
		for range 2 { // the first error deletes nothing
			wantAdvice(t, op.Forget(t.Context(), "order-7", row.scopes...), idem.ErrConfig, `WithScope("`+name+`")`)
		}

		testenv.Must(t, op.Forget(t.Context(), "order-7", append([]idem.KeyOption{idem.WithScope(name)}, row.scopes...)...))
		testenv.Must(t, op.Forget(t.Context(), "order-7", row.scopes...))
	}
}

func TestForgetWithTheRightScopesIgnoresAnotherFunctionsRecord(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	callWrapped(t, op, "charge")
	callWrapped(t, op, "refund")
	for range 2 {
		testenv.Must(t, op.Forget(t.Context(), "order-7", idem.WithScope("charge")))
		testenv.Must(t, op.Forget(t.Context(), "never seen"))
	}

	testenv.Must(t, idem.Do(t.Context(), "order-7", nothing, idem.On(op)))
	seen, _, err := op.Inspect(t.Context(), "order-7")
	testenv.Must(t, err)
	testenv.Must(t, op.Forget(t.Context(), "order-7"))
	testenv.Must(t, op.Forget(t.Context(), "order-7", idem.IfUnchanged(seen)))

	if _, kept, err := op.Inspect(t.Context(), "order-7", idem.WithScope("refund")); !kept {
		t.Errorf("the refund's record is gone: %v", err)
	}
}
