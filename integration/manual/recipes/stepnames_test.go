package recipes_test

// This file follows the advice in build-a-saga.md about renaming a step.

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
)

// withStepNames is a version of fulfill with other names for a saga's first two steps.
func withStepNames(reserveStep, payStep string) version {
	return func(p *process) endpoint {
		ledger := p.op("ledger", idem.ExactlyOnce)
		return executeOn(p.ordersOp(), func(ctx context.Context, order string) (string, error) {
			reserve := func(ctx context.Context) (bool, error) { return true, book(ctx, "reserve "+order) }
			pay := func(ctx context.Context) (string, error) { return p.bank.pay(stepKey(ctx), order) }
			if !hasSteps(order) {
				return pay(ctx)
			}
			if _, err := idem.StepOn(ctx, ledger, reserveStep, reserve); err != nil {
				return "", err
			}
			id, err := idem.Step(ctx, payStep, pay)
			if err != nil {
				return "", err
			}
			return id, bookStep(ctx, ledger, "book "+order)
		})
	}
}

func TestRenamedStepRunsAgainInEveryUnfinishedSaga(t *testing.T) {
	t.Parallel()
	old := withStepNames("reserve", "pay")
	renamed := withStepNames("hold", "charge")

	repeated := harm{"reserved again": unfinishedSagas, "charged again": unfinishedSagas}
	expectHarm(t, repeated, repeated, map[string]deployment{"for every order": {old, renamed}})
	expectNoHarm(t, map[string]deployment{"only for new orders": onlyForNewOrders(old, renamed)})
}

// The list has only the calls that Resume can finish, and these sagas wait for their clients
// instead.
func TestEmptyListOfUnfinishedCallsDoesNotMakeARenameSafe(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		s.placeEarlierOrders(withStepNames("reserve", "pay"))
		s.passAndPurge(pause)

		expect(t, "unfinished calls", s.listed("unfinished"), []string{})
		expect(t, "harm", s.retryEarlierOrders(withStepNames("reserve", "charge")), harm{"charged again": unfinishedSagas})
	})
}
