package tests_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// These are the two deployments that change a fingerprint. Each accepts the other's, and both run
// during a rollout.
var (
	comparesAmount      = fingerprintsOf([]string{"Amount"}, []string{"Amount", "ID"})
	comparesAmountAndID = fingerprintsOf([]string{"Amount", "ID"}, []string{"Amount"})
)

func fingerprintsOf(current, former []string) []idem.WrapOption {
	return []idem.WrapOption{
		idem.WithInputFingerprint(current...),
		idem.WithFormerInputFingerprint(func(r receipt) idem.ExecuteOption { return idem.WithFingerprint(r, former...) }),
	}
}

func receiptKey(r receipt) (string, error) { return r.ID, nil }

// onMemoryAndKV runs a test with a simulated clock.
func onMemoryAndKV(t *testing.T, test func(t *testing.T, store driver.Driver)) {
	t.Helper()
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, stores.Memory(t)) })
	})
	t.Run("kv", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			store, err := idemkv.New(&kvmem.Backend{})
			testenv.Must(t, err)
			test(t, store)
		})
	})
}

// cancelsFirstClaim cancels a call while its claim is on the way to the store.
type cancelsFirstClaim struct {
	driver.Driver
	cancel   context.CancelFunc
	arrives  bool
	canceled atomic.Bool
}

func (c *cancelsFirstClaim) Unwrap() driver.Driver { return c.Driver }

func (c *cancelsFirstClaim) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if c.canceled.Swap(true) {
		return c.Driver.Claim(ctx, p)
	}
	if c.arrives {
		_, _ = c.Driver.Claim(ctx, p)
	}
	c.cancel()
	return driver.ClaimResult{}, context.Canceled
}

func TestJobIsStoredAfterACanceledEnqueueWithAFormerFingerprint(t *testing.T) {
	t.Parallel()
	for _, arrives := range []bool{false, true} {
		t.Run(fmt.Sprint("the claim arrives: ", arrives), func(t *testing.T) {
			t.Parallel()
			onMemoryAndKV(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				paid := 0
				enqueue := func(ctx context.Context, store driver.Driver, version []idem.WrapOption, amount int) error {
					op := operationOn(t, store, idem.AtLeastOnce)
					pay, err := idem.Later(op, "pay", receiptKey, func(_ context.Context, r receipt) error { paid += r.Amount; return nil }, append(version, idem.WithoutFingerprint())...)
					testenv.Must(t, err)
					err = pay(ctx, receipt{ID: "r-1", Amount: amount})
					testenv.Must(t, op.Drain(t.Context()))
					return err
				}

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				wantError(t, enqueue(ctx, &cancelsFirstClaim{Driver: store, cancel: cancel, arrives: arrives}, comparesAmount, 5), context.Canceled)
				for _, version := range [][]idem.WrapOption{comparesAmountAndID, comparesAmount} {
					if err := enqueue(t.Context(), store, version, 5); err != nil || paid != 5 {
						t.Fatalf("got %v with %d paid, want no error with 5 paid", err, paid)
					}
					wantError(t, enqueue(t.Context(), store, version, 900), idem.ErrMismatch)
				}
			})
		})
	}
}

// endsNoClaim is the store of a process that crashes before it can complete or release anything.
type endsNoClaim struct{ driver.Driver }

func (e endsNoClaim) Unwrap() driver.Driver { return e.Driver }

func (endsNoClaim) Complete(context.Context, driver.CompleteParams) (driver.CompleteResult, error) {
	return driver.CompleteResult{}, driver.ErrLost
}

func (endsNoClaim) Release(context.Context, driver.ReleaseParams) (driver.ReleaseResult, error) {
	return driver.ReleaseResult{}, driver.ErrLost
}

func TestSagaFindsItsCommitAfterARetryWithAFormerFingerprint(t *testing.T) {
	t.Parallel()
	formerKey := idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return strings.TrimPrefix(key, "new "), scopes })
	for name, retries := range map[string]struct {
		keyPrefix string
		opts      []idem.WrapOption
	}{
		"plain":      {},
		"resumable":  {opts: []idem.WrapOption{idem.Resumable()}},
		"former key": {keyPrefix: "new ", opts: []idem.WrapOption{formerKey}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onMemoryAndKV(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				ledger := stores.Operation(t, "ledger", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
				var debit charge
				saga := func(ctx context.Context, _ receipt) (receipt, error) {
					return idem.StepOn(ctx, ledger, "debit", debit.Run)
				}

				_ = callWrapped(t, endsNoClaim{store}, "", saga, comparesAmount)
				time.Sleep(time.Hour) // the key is no longer reserved for its fingerprint
				testenv.WantMessage(t, callWrapped(t, store, retries.keyPrefix, timeOutEarly, comparesAmountAndID, retries.opts...), "deadline exceeded")
				if err := callWrapped(t, store, retries.keyPrefix, saga, comparesAmount, retries.opts...); err != nil || debit.Runs.Load() != 1 {
					t.Errorf("got %v after %d debits, want no error after 1", err, debit.Runs.Load())
				}
			})
		})
	}
}

// withoutFeatures is a minimal driver, which doesn't reserve a key for the request that finished a
// step.
type withoutFeatures struct{ driver.Driver }

func (w withoutFeatures) Capabilities() driver.Capabilities {
	caps := w.Driver.Capabilities()
	caps.Features = 0
	return caps
}

func TestSagaFindsItsStepAfterARetryWithAFormerFingerprint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := withoutFeatures{stores.Memory(t)}
		var debit charge
		saga := func(ctx context.Context, _ receipt) (receipt, error) { return idem.Step(ctx, "debit", debit.Run) }
		timeOutLate := func(ctx context.Context, r receipt) (receipt, error) {
			_, _ = saga(ctx, r)
			return timeOutEarly(ctx, r)
		}

		testenv.WantMessage(t, callWrapped(t, store, "", timeOutLate, comparesAmount), "deadline exceeded")
		time.Sleep(time.Hour)
		testenv.WantMessage(t, callWrapped(t, store, "", timeOutEarly, comparesAmountAndID), "deadline exceeded")
		if err := callWrapped(t, store, "", saga, comparesAmount); err != nil || debit.Runs.Load() != 1 {
			t.Errorf("got %v after %d debits, want no error after 1", err, debit.Runs.Load())
		}
	})
}

func timeOutEarly(context.Context, receipt) (receipt, error) {
	return receipt{}, context.DeadlineExceeded
}

// callWrapped sends the same request each time, from a new process.
func callWrapped(
	t *testing.T, store driver.Driver, keyPrefix string, fn func(context.Context, receipt) (receipt, error),
	version []idem.WrapOption, opts ...idem.WrapOption,
) error {
	t.Helper()
	key := idem.KeyOf(func(r receipt) string { return keyPrefix + r.ID })
	pay, err := idem.Wrap(operationOn(t, store, idem.AtLeastOnce), "pay", key, fn, slices.Concat(opts, version, []idem.WrapOption{idem.WithoutFingerprint()})...)
	testenv.Must(t, err)
	return testenv.ErrorOf(pay(t.Context(), receipt{ID: "r-1", Amount: 5}))
}
