package core_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// cacheStore can lose any record, like a Redis server with its default settings.
type cacheStore struct{ *idemmemory.Store }

func (cacheStore) Verify(_ context.Context, p driver.VerifyParams) (driver.VerifyResult, error) {
	if p.Guarantees.Has(driver.AtMostOnce) {
		return driver.VerifyResult{}, driver.ErrUnfit
	}
	return driver.VerifyResult{LosesInputs: errors.New("turn eviction off")}, nil
}

func onCache(t *testing.T, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	return unverified(t, cacheStore{stores.Memory(t)}, idem.AtLeastOnce, opts...)
}

var forbiddingReruns = map[string]idem.Option{
	"WithRerunWindow": idem.WithRerunWindow(time.Hour), "PolicyHold": idem.WithFailurePolicy(idem.PolicyHold),
}

func TestVerifyRefusesToForbidRerunsOnAStoreThatLosesClaims(t *testing.T) {
	t.Parallel()
	for name, option := range forbiddingReruns {
		withRoute := onCache(t)
		_, err := withRoute.With(option)
		testenv.Must(t, err)

		for _, op := range []*idem.Operation{onCache(t, option), withRoute} {
			registry, err := idem.NewRegistry(op)
			testenv.Must(t, err)
			for _, err := range []error{op.Verify(t.Context()), registry.Verify(t.Context())} {
				wantError(t, err, idem.ErrConfig)
				testenv.WantMessage(t, err, name)
			}
		}
	}
}

func TestCallThatForbidsRerunsIsRefusedAloneIfVerifyCouldNotKnow(t *testing.T) {
	t.Parallel()
	for name, option := range forbiddingReruns {
		for _, isVerified := range []bool{false, true} {
			op := onCache(t)
			if isVerified {
				testenv.Must(t, op.Verify(t.Context()))
			}
			for range 2 {
				var pay charge
				_, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op), option)
				if !errors.Is(err, driver.ErrUnfit) || pay.Runs.Load() > 0 {
					t.Errorf("%s: got %v after %d runs, want ErrUnfit and no run", name, err, pay.Runs.Load())
				}
				wantCalls(t, op, nil)
			}
		}
	}
}

func TestProgramThatIgnoresVerifysErrorIsStillRefused(t *testing.T) {
	t.Parallel()
	op := onCache(t, idem.WithRerunWindow(time.Hour))
	wantError(t, op.Verify(t.Context()), idem.ErrConfig)
	wantCalls(t, op, driver.ErrUnfit)
}

func TestStoreThatLosesInputsIsRefusedWheneverIdemFirstLearnsOfIt(t *testing.T) {
	t.Parallel()
	key := idem.KeyOf(func(in string) string { return in })
	run := func(context.Context, string) error { t.Error("the function ran"); return nil }
	for name, add := range map[string]func(*idem.Operation) (func(context.Context, string) error, error){
		"job": func(op *idem.Operation) (func(context.Context, string) error, error) {
			return idem.Later(op, "send", key, run)
		},
		"resumable": func(op *idem.Operation) (func(context.Context, string) error, error) {
			pay, err := idem.Wrap(op, "pay", key, func(ctx context.Context, in string) (int, error) { return 0, run(ctx, in) }, idem.Resumable())
			return func(ctx context.Context, in string) error { _, err := pay(ctx, in); return err }, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			verifiedFirst, verifiedSecond, neverVerified := onCache(t), onCache(t), onCache(t)
			testenv.Must(t, verifiedFirst.Verify(t.Context()))
			_, refusal := add(verifiedFirst)
			_, err := add(verifiedSecond)
			testenv.Must(t, err)
			call, err := add(neverVerified)
			testenv.Must(t, err)

			for _, err := range []error{refusal, verifiedSecond.Verify(t.Context()), call(t.Context(), "order-7")} {
				wantError(t, err, idem.ErrConfig)
				testenv.WantMessage(t, err, "turn eviction off")
			}
		})
	}
}
