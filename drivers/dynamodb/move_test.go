package idemdynamodb_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go/middleware"

	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

func (tab *table) finishedEntry(id string) driver.Entry {
	now := tab.now()
	return driver.Entry{
		Key: keyOf(id), State: driver.StateCompleted, Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver, Fence: now.UnixMicro(),
		Generation: now.UnixMicro(), Attempt: 1, Format: 1, Payload: []byte("outcome"), ClaimedAt: now, End: now, Retention: day,
	}
}

func importEntries(t *testing.T, store *idemdynamodb.Store, entries ...driver.Entry) error {
	t.Helper()
	return store.Import(t.Context(), driver.ImportParams{Entries: entries})
}

func export(t *testing.T, store *idemdynamodb.Store) (entries []driver.Entry, _ error) {
	t.Helper()
	err := store.Export(t.Context(), driver.ExportParams{KeySpace: testScope, Yield: func(e driver.Entry) error {
		entries = append(entries, e)
		return nil
	}})
	return entries, err
}

// limitRequests makes each scan return at most two items, and each batch leave all but its first ten unprocessed.
func (tab *table) limitRequests() {
	tab.options.APIOptions = []func(*middleware.Stack) error{func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("limitRequests", func(
			ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler,
		) (middleware.InitializeOutput, middleware.Metadata, error) {
			var unprocessed []types.WriteRequest
			switch request := in.Parameters.(type) {
			case *dynamodb.ScanInput:
				request.Limit = new(int32(2))
			case *dynamodb.BatchWriteItemInput:
				writes := request.RequestItems[tab.name]
				n := min(len(writes), 10)
				request.RequestItems[tab.name], unprocessed = writes[:n], writes[n:]
			}
			out, metadata, err := next.HandleInitialize(ctx, in)
			if result, ok := out.Result.(*dynamodb.BatchWriteItemOutput); ok {
				result.UnprocessedItems = map[string][]types.WriteRequest{tab.name: unprocessed}
			}
			return out, metadata, err
		}), middleware.After)
	}}
}

func TestMoveOutlastsUnprocessedItemsShortPagesAndThrottling(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	tab.limitRequests()
	store := tab.open(t)
	throttleAtFirst := func() {
		var requests atomic.Int64
		tab.proxy.Inject(func(dynamo.Request) dynamo.Fault {
			if requests.Add(1) <= 10*sdkAttempts {
				return dynamo.Throttle
			}
			return dynamo.NoFault
		})
	}
	entries := make([]driver.Entry, 110)
	for i := range entries {
		entries[i] = tab.finishedEntry(strconv.Itoa(i))
	}

	throttleAtFirst()
	testenv.Must(t, importEntries(t, store, entries...))
	throttleAtFirst()
	if got, err := export(t, store); len(got) != len(entries) || err != nil {
		t.Errorf("Export returned %d entries and %v, want %d", len(got), err, len(entries))
	}

	expected := 0
	testenv.Must(t, store.Export(t.Context(), driver.ExportParams{
		KeySpace: testScope, Yield: func(driver.Entry) error { return nil }, Expect: func(n int) { expected = n },
	}))
	if expected != len(entries) {
		t.Errorf("the last estimate was %d entries, want %d", expected, len(entries))
	}
}

func TestImportedItemsExpireAndAreIndexedLikeOthers(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	call, step, unknown := tab.finishedEntry("call"), tab.finishedEntry("step"), tab.finishedEntry("unknown")
	step.Step = &driver.StepOf{Key: call.Key, Generation: call.Generation, Name: "charge"}
	unknown.State, unknown.Payload = driver.StateUncertain, nil
	testenv.Must(t, importEntries(t, store, call, step, unknown))

	if res, err := store.List(t.Context(), driver.ListParams{State: driver.StateUncertain, Limit: 10}); len(res.Records) != 1 {
		t.Errorf("List returned %+v and %v, want the unknown outcome", res.Records, err)
	}
	tab.advance(2 * day)
	purge(t, store)
	tab.advance(day)
	tab.deleteExpired(t)
	if left := tab.scan(t, dynamodb.ScanInput{}); len(left) > 0 {
		t.Errorf("%d items are left after every retention ended", len(left))
	}
}

func TestImportRefusesACommitMarkBeforeItWrites(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	mark := driver.Entry{Key: keyOf("enlisted"), Generation: 1, Format: 1, End: tab.now(), CommitMark: true}
	wantError(t, importEntries(t, tab.open(t), tab.finishedEntry("paid"), mark), driver.ErrInvalid, "enlisted")
	if items := tab.scan(t, dynamodb.ScanInput{}); len(items) > 0 {
		t.Errorf("the table has %d items, want none", len(items))
	}
}

func TestExportFailsOnlyForAnUnreadableItemOfItsKeySpace(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	setInAll := func(name string, value int64) {
		for _, item := range tab.scan(t, dynamodb.ScanInput{}) {
			item[name] = number(value)
			testenv.Must(t, testenv.ErrorOf(tab.admin.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: &tab.name, Item: item})))
		}
	}
	other := tab.finishedEntry("other")
	other.Key.Scope = "refunds"
	testenv.Must(t, importEntries(t, store, other))
	setInAll("state", 9)
	testenv.Must(t, testenv.ErrorOf(export(t, store)))

	storeOutcome(t, store, "pay-1")
	setInAll("state", 9)
	wantError(t, testenv.ErrorOf(export(t, store)), driver.ErrCorrupt, "pay-1")
	setInAll("layout", 2)
	wantError(t, testenv.ErrorOf(export(t, store)), driver.ErrNewerFormat, "pay-1")
}

func TestAwaitCommitsWaitsForAHeldKey(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store, mover := tab.open(t), tab.open(t)
	await := func(keySpace string) error {
		return mover.AwaitCommits(t.Context(), driver.AwaitCommitsParams{KeySpace: keySpace, Timeout: time.Millisecond})
	}

	_, err := transact(t.Context(), store, claimOf("pay-1"), func(ctx context.Context) error {
		if err := await(testScope); err == nil {
			t.Error("AwaitCommits returned nil during a transaction")
		}
		if entries, err := export(t, mover); len(entries) > 0 || err != nil {
			t.Errorf("Export returned %+v and %v, want nothing for a hold", entries, err)
		}
		return errors.Join(await("refunds"), tab.writeEffect(ctx, "pay-1"))
	})
	testenv.Must(t, errors.Join(err, await(testScope)))
	tab.wantEffects(t, "pay-1", 1)
}

func TestStalledTransactionCannotCommitAfterAwaitCommits(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store, mover := tab.open(t), tab.open(t)
	_, err := transact(t.Context(), store, claimOf("pay-1"), func(ctx context.Context) error {
		tab.advance(day)
		testenv.Must(t, mover.AwaitCommits(t.Context(), driver.AwaitCommitsParams{KeySpace: testScope, Timeout: time.Hour}))
		return tab.writeEffect(ctx, "pay-1")
	})
	wantError(t, err, driver.ErrConflict, "")
	tab.wantEffects(t, "pay-1", 0)
}
