package idemredis_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// beginCall claims p's key with KeepBegunSteps, and returns a claim for one of its steps.
func (b *testStore) beginCall(p driver.ClaimParams) driver.ClaimParams {
	b.t.Helper()
	p.KeepBegunSteps = true
	step := claimOf(p.Key.ID + "/charge")
	step.Step = &driver.StepOf{Key: p.Key, Generation: b.mustClaim(p, driver.DecisionClaimed).Generation, Name: "charge"}
	return step
}

func TestStepBeginsEvenIfItsListIsForbidden(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b := client.newStore(t)
	step := b.beginCall(claimOf("pay-1"))
	client.refuse("~begun:", errors.New("NOPERM no HSET"))
	b.mustClaim(step, driver.DecisionClaimed)

	for _, user := range []string{"the same user", "a user with the permission"} {
		res, err := b.BegunSteps(t.Context(), driver.BegunStepsParams{Key: step.Step.Key, Generation: step.Step.Generation})
		if err != nil || !res.Partial {
			t.Errorf("%s got %+v, %v, want a partial list", user, res, err)
		}
		client.intercept = nil
	}
}

func TestListOfBegunStepsNeverOutlastsItsUse(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b, p := client.newStore(t), claimOf("pay-1")
	step := b.beginCall(p)
	b.mustClaim(step, driver.DecisionClaimed)
	lifeOfList := func() int64 {
		millis, err := do(t, b.client, "PTTL", b.prefix+"~begun:"+strconv.FormatInt(step.Step.Generation, 10)+":"+p.Key.String()).AsInt64()
		testenv.Must(t, err)
		return millis
	}
	if got := lifeOfList(); got <= 0 || got > driver.BegunStepLife.Milliseconds() {
		t.Errorf("the list expires in %d ms, want at most %v", got, driver.BegunStepLife)
	}

	completion := completionOf(step, "charged")
	completion.Step, completion.StepBegun = step.Step, true
	testenv.Must(t, testenv.ErrorOf(b.Complete(t.Context(), completion)))
	b.mustComplete(p, "paid")
	const missing = -2
	if got := lifeOfList(); got != missing {
		t.Errorf("after the call's outcome, the list expires in %d ms, want it deleted", got)
	}
}
