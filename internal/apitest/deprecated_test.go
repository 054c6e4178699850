package apitest_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/spy"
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

func TestWithoutOutcomesRequiresAtMostOnce(t *testing.T) {
	t.Parallel()
	_, err := idem.New("mails", stores.Memory(t), idem.AtLeastOnce, idem.WithoutOutcomes())
	wantError(t, err, idem.ErrConfig)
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
	op := memoryOperation(t, idem.AtLeastOnce)
	for failure, want := range map[error]bool{idem.Permanent(errDeclined): true, context.DeadlineExceeded: false} {
		if got := op.Records(failure); got != want {
			t.Errorf("%v: got %v, want %v", failure, got, want)
		}
	}
}

func TestExtendFailsUnlessTheFunctionHasALease(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		inTransaction bool
		claim, renew  spy.Hook
		by, timeout   time.Duration
		want          error
	}{
		"the caller left": {by: time.Minute, timeout: time.Second},
		"no duration":     {timeout: time.Hour, want: idem.ErrConfig},
		"transaction":     {inTransaction: true, by: time.Minute, timeout: time.Hour, want: errors.ErrUnsupported},
		"unprotected run": {claim: spy.Fails, by: time.Minute, timeout: time.Hour, want: errors.ErrUnsupported},
		"lost lease":      {renew: spy.Fails, by: time.Minute, timeout: time.Hour, want: idem.ErrLeaseLost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := spy.New(t)
				store.ClaimHooks, store.RenewHook = []spy.Hook{row.claim, row.claim, row.claim}, row.renew
				op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen())
				if row.inTransaction {
					op = newBookkeeper(t).op
				}
				ctx, cancel := context.WithTimeout(t.Context(), row.timeout)
				defer cancel()

				err := idem.Do(ctx, "k", func(ctx context.Context) error {
					time.Sleep(time.Minute)
					run, _ := idem.FromContext(ctx)
					return run.Extend(ctx, row.by)
				}, idem.On(op))
				if !errors.Is(err, row.want) {
					t.Errorf("got %v, want %v", err, row.want)
				}
			})
		})
	}
}
