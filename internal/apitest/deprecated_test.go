package apitest_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestKeyPathFindsFieldsAndEntries(t *testing.T) {
	t.Parallel()
	type command struct {
		Number int `json:"orderId"`
		From   netip.Addr
		Labels map[string]string
		Next   *command
	}
	in := command{Number: 7, From: netip.MustParseAddr("::1"), Labels: map[string]string{"id": "a"}}

	for path, want := range map[string]string{"orderId": "7", "Number": "7", "From": "::1", "Labels.id": "a", "Labels.x": "", "Next.Number": ""} {
		key, err := idem.KeyPath[command](path)
		testenv.Must(t, err)
		if got, err := key(in); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", path, got, err, want)
		}
	}
	if _, err := idem.KeyPath[command]("order"); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v for an unknown field, want ErrConfig", err)
	}
}

func TestWithoutOutcomesStoresNoResult(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "mails", stores.Memory(t), idem.AtMostOnce, idem.WithoutOutcomes())
	for _, want := range []error{nil, idem.ErrOutcomeUnknown} {
		if err := idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestExtendSucceedsOnlyWhileTheFunctionRuns(t *testing.T) {
	t.Parallel()
	var run *idem.Attempt
	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
		run, _ = idem.FromContext(ctx)
		return run.Extend(ctx, time.Minute)
	}, idem.On(stores.Operation(t, "mails", stores.Memory(t), idem.AtLeastOnce))))

	if err := run.Extend(t.Context(), time.Minute); !errors.Is(err, idem.ErrLeaseLost) {
		t.Errorf("got %v, want ErrLeaseLost", err)
	}
}

type classifyingDriver struct{ driver.Driver }

func (classifyingDriver) Classify(driver.ClassifyParams) driver.ClassifyResult {
	return driver.ClassifyResult{Kind: driver.KindInfrastructure}
}

func TestDriverMayClassifyTheErrorsOfItsClient(t *testing.T) {
	t.Parallel()
	op := stores.LenientOperation(t, "mails", classifyingDriver{stores.Memory(t)}, idem.AtLeastOnce)
	if got := op.Classify(errors.New("no quorum")); got != idem.KindInfrastructure {
		t.Errorf("got %v, want KindInfrastructure", got)
	}
}

func TestIfFenceChangesOnlyARecordWithThatFence(t *testing.T) {
	t.Parallel()
	op := newUnknown(t)
	seen, _, err := op.Inspect(t.Context(), "pay-42")
	testenv.Must(t, err)

	wantError(t, op.Resolve(t.Context(), "pay-42", idem.NotRun(), idem.IfFence(0)), idem.ErrConfig)
	wantError(t, op.Resolve(t.Context(), "pay-42", idem.NotRun(), idem.IfFence(seen.Fence+1)), idem.ErrConfig)
	wantError(t, idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op), idem.IfFence(1)), idem.ErrConfig)
	testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.NotRun(), idem.IfFence(seen.Fence)))
}

func TestForgetWithIfFenceLeavesAnOutcomeThatArrivedAfterInspect(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtMostOnce)
	other := operationOn(t, store, idem.AtMostOnce)
	new(checkout).halfDone(t, op)
	seen := cartRecord(t, op, driver.StateUncertain)
	testenv.Must(t, other.Resolve(t.Context(), firstCart.ID, idem.Succeeded(500), inCheckout))

	wantError(t, op.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfFence(seen.Fence)), idem.ErrConfig)
	seen = cartRecord(t, op, driver.StateCompleted)
	testenv.Must(t, op.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfFence(seen.Fence)))
}

func TestRecordsReportsWhetherAFailureIsStored(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce)
	for failure, want := range map[error]bool{idem.Permanent(errDeclined): true, context.DeadlineExceeded: false} {
		if got := op.Records(failure); got != want {
			t.Errorf("%v: got %v, want %v", failure, got, want)
		}
	}
}
