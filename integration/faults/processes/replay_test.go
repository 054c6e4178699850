package processes_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

type declinedError struct {
	Code  string
	Limit int
}

func (e *declinedError) Error() string { return fmt.Sprintf("declined: %s over %d", e.Code, e.Limit) }

type stockError struct{ item string }

func (e stockError) Error() string                   { return e.item + " is out of stock" }
func (e stockError) MarshalBinary() ([]byte, error)  { return []byte(e.item), nil }
func (e *stockError) UnmarshalBinary(b []byte) error { e.item = string(b); return nil }

var errFrozen = errors.New("the account is frozen")

func failing(d driver.Driver) (*idem.Operation, error) {
	return idem.New("failing", d, idem.AtLeastOnce, longLease, idem.Replayable[*declinedError]("declined"),
		idem.Replayable[stockError]("out_of_stock"), idem.ReplayableSentinel("frozen", errFrozen))
}

// failure returns an error that contains several others, wrapped and joined.
func failure() error {
	declined := fmt.Errorf("pay: %w", fmt.Errorf("gateway: %w", &declinedError{"limit", 500}))
	return fmt.Errorf("order 7: %w", errors.Join(declined, fmt.Errorf("ship: %w", stockError{"book"}), errFrozen))
}

// checkFailure returns an error if err does not contain all errors in failure(), or has a different
// text.
func checkFailure(err error) error {
	declined, ok := errors.AsType[*declinedError](err)
	stock, ok2 := errors.AsType[stockError](err)
	if !ok || !ok2 || *declined != (declinedError{"limit", 500}) || stock.item != "book" || !errors.Is(err, errFrozen) {
		return fmt.Errorf("something is missing in: %w", err)
	}
	if err.Error() != failure().Error() {
		return fmt.Errorf("the text is: %w", err)
	}
	return nil
}

// fail calls an operation whose function fails, and checks that the caller gets the original error.
func fail(ctx context.Context, do task, d driver.Driver) error {
	op, err := failing(d)
	if err != nil {
		return err
	}
	err = idem.Do(ctx, do.Key, func(context.Context) error { return errors.Join(effect(do.Ledger, "ran", ""), failure()) }, idem.On(op))
	if _, ok := errors.AsType[*idem.ReplayedError](err); ok {
		return errors.New("the first call returned a replayed failure")
	}
	return checkFailure(err)
}

// replay calls the key again, and checks that the caller gets the stored failure of another
// process.
func replay(ctx context.Context, do task, d driver.Driver) error {
	op, err := failing(d)
	if err != nil {
		return err
	}
	err = idem.Do(ctx, do.Key, func(context.Context) error { return effect(do.Ledger, "ran", "") }, idem.On(op))
	if _, ok := errors.AsType[*idem.ReplayedError](err); !ok {
		return fmt.Errorf("the call did not return a replayed failure: %w", err)
	}
	return checkFailure(err)
}

func TestAnotherProcessReplaysTheNamedErrors(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, where allstores.Place, _ driver.Driver) {
		t.Helper()
		do := task{Name: "fail", Where: where, Key: "pay-42", Ledger: filepath.Join(t.TempDir(), "ledger")}
		do.run(t)
		do.Name = "replay"
		do.run(t)
		if n := counts(t, do.Ledger); n["ran"] != 1 {
			t.Error(n)
		}
	})
}
