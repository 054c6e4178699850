package idemtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var errOutOfStock = errors.New("out of stock")

func untilDone(p *Process, fn func(context.Context) (string, error)) Call {
	op := quietOperation(p, "payments", idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.ReplayableSentinel("stock", errOutOfStock))
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(func(id string) string { return id }),
		func(ctx context.Context, _ string) (string, error) { return fn(ctx) }, idem.UntilDone())
	p.Must(err)
	p.Resume(op)
	return Func(func(ctx context.Context) (string, error) { return pay(ctx, "order-7") })
}

// laggingProvider has a search that lags by an hour.
type laggingProvider struct {
	hasKeys   bool
	searchLag time.Duration // what its steps declare
}

// request declares an effect, and returns a step that makes it.
func (l laggingProvider) request(p *Process, name string, opts ...EffectOption) func(context.Context) (string, error) {
	if l.hasKeys {
		opts = append(opts, KeyedFor(day))
	}
	e := p.Effect(name, append(opts, VisibleAfter(time.Hour))...)
	find := func(_ context.Context, key string) (string, bool, error) {
		id := e.Find(key)
		return id, id != "", nil
	}
	return func(ctx context.Context) (string, error) {
		return idem.StepWithLookup(ctx, name, idem.Provider{KeyPurpose: "provider", Deduplicates: l.hasKeys, SearchLag: l.searchLag}, e.Do, find)
	}
}

func TestSearchLagThatIsTooShortFails(t *testing.T) {
	t.Parallel()
	for _, hasKeys := range []bool{true, false} {
		provider := laggingProvider{hasKeys, 59 * time.Minute}
		c, err := newConfig(func(p *Process) Call { return untilDone(p, provider.request(p, "charge")) }, []Option{threeDaysLate})
		testenv.Must(t, err)

		testenv.WantMessage(t, errors.New(c.runSchedule(t, faultSchedule{}).failureReport()),
			"charge can take 1h to appear in a search, but its step's SearchLag is 59m", "Raise the SearchLag of the step's idem.Provider to at least 1h")
	}
}

func TestSearchThatDoesNotWaitMissesAnEffect(t *testing.T) {
	t.Parallel()
	got := reports(t, func(p *Process) Call {
		payout := p.Effect("payout", VisibleAfter(time.Second))
		return untilDone(p, func(ctx context.Context) (string, error) {
			if id := payout.Find("order-7"); id != "" {
				return id, nil
			}
			return payout.Do(ctx, "order-7")
		})
	})["timeout after payout"]

	testenv.WantMessage(t, errors.New(got), "payout happened 2 times", "a search misses payout", "Make the request in idem.StepWithLookup")
}

func TestReconcilerFindsALaggingEffectOnlyAfterItsDelay(t *testing.T) {
	t.Parallel()
	for delay, wantRepeat := range map[time.Duration]bool{0: true, time.Hour: false} {
		var opts []Option
		if delay > 0 {
			opts = append(opts, SkipReconcileDelay())
		}
		got := reports(t, func(p *Process) Call {
			payout := p.Effect("payout", VisibleAfter(time.Minute))
			reconcile := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) {
				if id := payout.Find("order-7"); id != "" {
					return idem.Succeeded(id), nil
				}
				return idem.NotRun(), nil
			})
			pay := func(ctx context.Context) (string, error) { return payout.Do(ctx, "order-7") }
			return execute(p, idem.AtMostOnce, pay, reconcile, idem.WithReconcileAfter(delay))
		}, opts...)["timeout after payout"]

		if strings.Contains(got, "payout happened 2 times") != wantRepeat {
			t.Errorf("with a delay of %v, got %q, want a repeat: %t", delay, got, wantRepeat)
		}
	}
}

// chargeThenRefund charges a card, finds that the order can't ship, and refunds it.
func (l laggingProvider) chargeThenRefund(p *Process) func(context.Context) (string, error) {
	charge, refund := l.request(p, "charge"), l.request(p, "refund", Undoes("charge"))
	return func(ctx context.Context) (string, error) {
		if _, err := charge(ctx); err != nil {
			return "", err
		}
		if _, err := refund(ctx); err != nil {
			return "", err
		}
		return "", errOutOfStock
	}
}

// chargeThenPayOut charges a buyer, and pays the seller.
func (l laggingProvider) chargeThenPayOut(p *Process) func(context.Context) (string, error) {
	charge, payOut := l.request(p, "charge"), l.request(p, "payout")
	return func(ctx context.Context) (string, error) {
		if _, err := charge(ctx); err != nil {
			return "", err
		}
		return payOut(ctx)
	}
}

func TestLookupsNeverRepeatAPaymentOrReportAFalseFailure(t *testing.T) {
	t.Parallel()
	for _, hasKeys := range []bool{true, false} {
		provider := laggingProvider{hasKeys, time.Hour}
		for name, test := range map[string]struct {
			build func(*Process) func(context.Context) (string, error)
			opts  []Option
		}{
			"payout": {provider.chargeThenPayOut, nil},
			"refund": {provider.chargeThenRefund, []Option{WantFailure()}},
		} {
			t.Run(fmt.Sprintf("charge and %s/keys %t", name, hasKeys), func(t *testing.T) {
				t.Parallel()
				Explore(t, func(p *Process) Call { return untilDone(p, test.build(p)) }, append(test.opts,
					WithSecondFault(testenv.Size(2, 100)), WithLateRetry(20*day),
					WithFailureError(func(err error) bool { return errors.As(err, new(*idem.ReplayedError)) }),
					WithCheck(func(end End) error {
						if end.Effects["charge"] > 1 || end.Effects[name] > 1 || end.Unknown && end.Effects["charge"] > 0 {
							return fmt.Errorf("got %+v, want no repeat, and no charge that's left to an operator", end)
						}
						return nil
					}))...)
			})
		}
	}
}

// After 30 days, the record of an interrupted step is gone, so the step looks new.
func TestRetryAfterAYearRepeatsNeitherKindOfStep(t *testing.T) { //nolint:tparallel // Explore runs its schedules in order
	t.Parallel()
	build := func(p *Process) Call {
		charge, fee := laggingProvider{true, time.Hour}.request(p, "charge"), p.Effect("fee", KeyedFor(day))
		return untilDone(p, func(ctx context.Context) (string, error) {
			if _, err := charge(ctx); err != nil {
				return "", err
			}
			return idem.Step(ctx, "fee", func(ctx context.Context) (string, error) { return send(ctx, fee) })
		})
	}
	Explore(t, build, WithLateRetry(365*day))
}
