package idemdynamodb_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

// beginCallWithStep claims a key and a step, and returns their completions.
func beginCallWithStep(t *testing.T, store *idemdynamodb.Store) (call, step driver.CompleteParams) {
	t.Helper()
	callClaim, stepClaim := claimOf("call"), claimOf("step")
	step = completionOf(stepClaim)
	step.Step = &driver.StepOf{Key: callClaim.Key, Generation: claim(t, store, callClaim).Generation, Name: "charge"}
	claim(t, store, stepClaim)
	return completionOf(callClaim), step
}

func (tab *table) wantEmptyAfterTTL(t *testing.T) {
	t.Helper()
	tab.advance(10 * day)
	tab.deleteExpired(t)
	for _, item := range tab.scan(t, dynamodb.ScanInput{}) {
		t.Errorf("an item with the sort key %v is left, want none", item["sk"])
	}
}

func (tab *table) wantEmptyAfterPurge(t *testing.T) {
	t.Helper()
	tab.proxy.Inject(nil)
	tab.advance(10 * day)
	tab.deleteExpired(t)
	purge(t, tab.open(t))
	tab.wantEmptyAfterTTL(t)
}

func TestTTLAloneDeletesFinishedCallsAndRollbacks(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)

	call, step := beginCallWithStep(t, store)
	complete(t, store, step)
	complete(t, store, call)
	storeJob(t, store, "job")
	storeOutcome(t, store, "job")
	claim(t, store, claimOf("crashed"))
	tab.injectInOrder("TransactWriteItems", always(dynamo.FailBefore)...)
	wantOnly(t, testenv.ErrorOf(transact(t.Context(), store, claimOf("rolled back"), nothing)), driver.ErrUnknown)

	tab.wantEmptyAfterTTL(t)
}

func TestPurgeFindsTheStepsOfACallThatCrashedAtAnyWrite(t *testing.T) {
	t.Parallel()
	const writes = 6
	for survived := range writes {
		tab := newTable(t)
		store := tab.open(t)
		call, step := beginCallWithStep(t, store)

		tab.injectInOrder("PutItem", slices.Concat(make(faults, survived), always(dynamo.FailBefore))...)
		_, _ = store.Complete(t.Context(), step)
		_, _ = store.Complete(t.Context(), call)
		tab.wantEmptyAfterPurge(t)
	}
}

func TestPurgeFindsAStepThatFinishedWhileItsKeyWasCompleted(t *testing.T) {
	t.Parallel()
	const stepWrites = 3
	for before := range int32(stepWrites) {
		tab := newTable(t)
		store, other := tab.open(t), tab.openWith(t, tab.admin)
		call, step := beginCallWithStep(t, store)

		var sent atomic.Int32
		tab.proxy.Inject(func(dynamo.Request) dynamo.Fault {
			if sent.Add(1) == before+1 {
				wantError(t, testenv.ErrorOf(other.Complete(t.Context(), call)), nil, "")
			}
			return dynamo.NoFault
		})
		complete(t, store, step)
		tab.wantEmptyAfterPurge(t)
	}
}

func TestStepsLastAsLongAsTheTTLSparesTheirExpiredKey(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	_, step := beginCallWithStep(t, store)
	complete(t, store, step)

	tab.advance(10 * day)
	purge(t, store)
	if got := claim(t, store, claimOf("call")).Generation; got != step.Step.Generation {
		t.Fatalf("the retry has the generation %d, want %d", got, step.Step.Generation)
	}
	wantDecision(t, store, claimOf("step"), driver.DecisionCompleted)
}

func TestErasingFindsTheStepsOfAKeyThatTheTTLDeleted(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	call, step := beginCallWithStep(t, store)
	call.Retention = time.Minute
	complete(t, store, step)
	complete(t, store, call)
	tab.advance(time.Hour)
	tab.deleteExpired(t)

	testenv.Must(t, testenv.ErrorOf(store.Resolve(t.Context(), driver.ResolveParams{Key: call.Key, Action: driver.ResolveErase, Format: 1})))
	for _, item := range tab.scan(t, dynamodb.ScanInput{}) {
		if item["payload"] != nil {
			t.Errorf("the payload %v is left, want none", item["payload"])
		}
	}
}
