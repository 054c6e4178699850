package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

type meteredStore struct{ driver.Driver }

type unwrappableStore struct{ driver.Driver }

func (s unwrappableStore) Unwrap() driver.Driver { return s.Driver }

func TestWrapperThatHidesItsStoreIsToldToAddUnwrap(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.SQLite)
	var log testenv.Log
	useOptionalInterfaces := func(wrapper driver.Driver) []error {
		op := operationOn(t, wrapper, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
		testenv.Must(t, op.Verify(t.Context()))
		return []error{
			testenv.ErrorOf(idem.New("orders", wrapper, idem.ExactlyOnce)),
			testenv.ErrorOf(op.With(idem.WithOwnTransaction())),
			testenv.ErrorOf(idem.Later(op, "email", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })),
		}
	}

	testenv.Must(t, errors.Join(useOptionalInterfaces(unwrappableStore{store})...))
	log.WantLines(t, 0, "Unwrap")
	for _, err := range useOptionalInterfaces(meteredStore{store}) {
		testenv.WantMessage(t, err, "Unwrap")
	}
	log.WantLines(t, 1, "Verify checked nothing", "Unwrap")
}

func TestUnusedTransactionIsReportedOnceForEachOfAHundredFunctions(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	op := operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce, idem.WithLogger(log.Logger()))
	for tenant := range 105 {
		pay, err := idem.Wrap(op, fmt.Sprint("pay-", tenant), idem.KeyOf(strings.Clone), func(context.Context, string) (bool, error) { return true, nil })
		testenv.Must(t, err)
		for _, key := range []string{"first", "second"} {
			testenv.Must(t, testenv.ErrorOf(pay(t.Context(), key)))
		}
	}
	log.WantLines(t, 100, "misused transaction", "key=first")
	log.WantLines(t, 0, "key=second")
}

func TestCommitWithoutAResultCannotBeCorrectedToNotRun(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	store := allstores.Open(t, testenv.SQLite).(*idemsql.Store)
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithOwnTransaction())
	pay := func() error { return idem.Do(ctx, "order-7", commitAndFail(store), idem.On(op)) }
	_ = pay()
	wantError(t, pay(), idem.ErrResultOmitted)

	record, _, err := op.Inspect(ctx, "order-7")
	testenv.Must(t, err)
	err = op.Correct(ctx, "order-7", idem.NotRun(), idem.IfUnchanged(record))
	wantError(t, err, idem.ErrConfig)
	testenv.WantMessage(t, err, "transaction committed")
	wantError(t, pay(), idem.ErrResultOmitted)
}
