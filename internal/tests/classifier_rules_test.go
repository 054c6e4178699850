package tests_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestMistakesOfTheProgramAreNeverStoredAsOutcome(t *testing.T) {
	t.Parallel()
	transfers := memoryOperation(t, idem.AtMostOnce)
	_ = idem.Do(t.Context(), "unknown", func(context.Context) error { return context.DeadlineExceeded }, idem.On(transfers))
	nothing := func(context.Context) error { return nil }
	useTx := idemsql.InTx(func(context.Context, *sqlx.Tx) (int, error) { return 0, nil })
	mistakes := map[string]func(ctx context.Context) error{
		"an unknown alias":         func(ctx context.Context) error { return idem.Do(ctx, "mail-42", nothing, idem.Alias("mials")) },
		"a blank key":              func(ctx context.Context) error { return idem.Do(ctx, " ", nothing, idem.On(transfers)) },
		"a key inside its own run": nil,
		"InTx in a lease":          func(ctx context.Context) error { return testenv.ErrorOf(useTx(ctx)) },
		"a blank step":             func(ctx context.Context) error { return testenv.ErrorOf(idem.Step(ctx, "", useTx)) },
		"a nested unknown outcome": func(ctx context.Context) error { return idem.Do(ctx, "unknown", nothing, idem.On(transfers)) },
		"a value that is no result": func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Execute(ctx, "mail-42", func(context.Context) (func(), error) { return nil, nil }, idem.On(transfers)))
		},
	}
	for name, mistake := range mistakes {
		op := memoryOperation(t, idem.AtLeastOnce)
		if mistake == nil {
			mistake = func(ctx context.Context) error { return idem.Do(ctx, "pay-42", nothing, idem.On(op)) }
		}
		for _, opts := range [][]idem.ExecuteOption{{idem.On(op)}, {idem.On(op), allPermanent}} {
			err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
				return fmt.Errorf("pay: %w", mistake(ctx))
			}, opts...)
			if err == nil {
				t.Errorf("%s: there was no error", name)
			}
			if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != driver.StateReleased {
				t.Errorf("%s: the record is %v after %v, want Released", name, rec.State, err)
			}
		}
		if err := idem.Do(t.Context(), "pay-42", nothing, idem.On(op)); err != nil {
			t.Errorf("%s: after the program was corrected, the call returns %v", name, err)
		}
	}
	wantError(t, transfers.Resolve(t.Context(), "unknown", idem.Failed(&idem.Error{Reason: idem.ErrStore})), idem.ErrConfig)
}

// allPermanent is a classifier for which every failure is permanent.
var allPermanent = idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain })
