package idemtest

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var errNoFunds = errors.New("insufficient funds")

// wallet is an ExactlyOnce call that debits an account, and then finds out whether the balance
// covered it.
type wallet struct {
	policy          idem.FailurePolicy
	isEmpty         bool
	declinesOutages bool
}

func (w wallet) build(p *Process) Call {
	debit := p.Effect("debit", Transactional())
	return execute(p, idem.ExactlyOnce, func(ctx context.Context) (string, error) {
		id, err := debit.Do(ctx, "")
		if err != nil && !w.declinesOutages {
			return "", err
		}
		if err != nil || w.isEmpty {
			return "", errNoFunds
		}
		return id, nil
	}, idem.WithFailurePolicy(w.policy), idem.ReplayableSentinel("funds", errNoFunds))
}

func TestOutageThatExactlyOnceStoresAsADeclineIsFound(t *testing.T) {
	t.Parallel()
	c, err := newConfig(wallet{policy: idem.PolicyCache, declinesOutages: true}.build, nil)
	testenv.Must(t, err)

	for _, fault := range []faultInjection{{Outage, "before debit"}, {Timeout, "after debit"}} {
		wantReport(t, c.runSchedule(t, faultSchedule{first: fault}).failureReport(),
			"a temporary failure of debit became the call's final outcome", "stores the failure", "return a transient error")
	}
}

//nolint:tparallel // Explore runs its subtests one at a time
func TestOutageThatExactlyOnceRollsBackRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	for _, w := range []wallet{{policy: idem.PolicyCache}, {policy: idem.PolicyRelease, declinesOutages: true}} {
		Explore(t, w.build, WithSecondFault(3))
	}
}

//nolint:tparallel // Explore runs its subtests one at a time
func TestRealDeclineUnderExactlyOnceRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	Explore(t, wallet{policy: idem.PolicyCache, isEmpty: true}.build, WantFailure(), WithSecondFault(3))
}

//nolint:tparallel // Explore runs its subtests one at a time
func TestDeclineThatPrecedesAnOutageIsNotBlamedOnIt(t *testing.T) {
	t.Parallel()
	Explore(t, func(p *Process) Call {
		wallets := quietOperation(p, "wallets", idem.ExactlyOnce, idem.WithFailurePolicy(idem.PolicyCache))
		decline := func(context.Context) error { return idem.Permanent(errNoFunds) }
		charge := p.Effect("charge", MayRemain())

		// The wallet is empty, so the card pays. AtMostOnce may store the card's outage.
		return execute(p, idem.AtMostOnce, func(ctx context.Context) (string, error) {
			_ = idem.Do(ctx, "order-7", decline, idem.On(wallets))
			id, err := charge.Do(ctx, "")
			if err != nil {
				return "", idem.Permanent(errRefused)
			}
			return id, nil
		})
	})
}
