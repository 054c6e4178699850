package idemmongo_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"

	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

func finishedEntries(n int, outcome string) []driver.Entry {
	now, entries := time.Now(), make([]driver.Entry, n)
	for i := range entries {
		entries[i] = driver.Entry{
			Key: driver.Key{Scope: "scope", ID: strconv.Itoa(i)}, State: driver.StateCompleted, Guarantee: driver.AtLeastOnce,
			OnLapse: driver.TakeOver, Fence: 1, Generation: 1, Attempt: 1, Format: 1, Payload: []byte(outcome), ClaimedAt: now, End: now, Retention: time.Hour,
		}
	}
	return entries
}

// countOutcomes exports the key space, and counts each outcome.
func countOutcomes(ctx context.Context, store *idemmongo.Store, keySpace string) (map[string]int, error) {
	counts := map[string]int{}
	return counts, store.Export(ctx, driver.ExportParams{KeySpace: keySpace, Yield: func(e driver.Entry) error {
		counts[string(e.Payload)]++
		return nil
	}})
}

func TestImportReplacesRecordsThatExpireMeanwhileWithoutAnUpsert(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	testenv.Must(t, a.store.Import(t.Context(), driver.ImportParams{Entries: finishedEntries(300, "old")}))

	hasExpired := false
	client := connect(t, a.clientOptions().SetMonitor(&event.CommandMonitor{Started: func(ctx context.Context, e *event.CommandStartedEvent) {
		if strings.Contains(e.Command.String(), `"upsert"`) {
			t.Error("Import sent an upsert")
		}
		if e.CommandName == "update" && !hasExpired {
			hasExpired = true
			filter := bson.M{"_id.id": []byte("7")}
			testenv.Must(t, testenv.ErrorOf(a.db.Collection(idemmongo.DefaultCollection).DeleteOne(t.Context(), filter)))
		}
	}}))
	store, err := idemmongo.New(client.Database(a.db.Name()))
	testenv.Must(t, err)
	testenv.Must(t, store.Import(t.Context(), driver.ImportParams{Entries: finishedEntries(600, "new")}))

	if got, err := countOutcomes(t.Context(), a.store, "scope"); got["new"] != 600 || len(got) != 1 || !hasExpired {
		t.Errorf("Export returned the outcomes %v and %v, want 600 new ones", got, err)
	}
}

func TestExportFailsOnlyForAnUnreadableRecordOfItsKeySpace(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	for name, want := range map[string]error{"state": driver.ErrCorrupt, "layout": driver.ErrNewerFormat} {
		testenv.Must(t, a.store.Import(t.Context(), driver.ImportParams{Entries: finishedEntries(1, "paid")}))
		_, err := a.db.Collection(idemmongo.DefaultCollection).UpdateMany(t.Context(), bson.M{}, bson.M{"$set": bson.M{name: 9}})
		testenv.Must(t, err)

		if _, err := countOutcomes(t.Context(), a.store, "scope"); !errors.Is(err, want) || !strings.Contains(err.Error(), `key "0"`) {
			t.Errorf("%s: got %v, want %v with the key", name, err, want)
		}
		testenv.Must(t, testenv.ErrorOf(countOutcomes(t.Context(), a.store, "other")))
	}
}

func TestAwaitCommitsFindsAnIdleTransaction(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		await := func(timeout time.Duration) error {
			return a.store.AwaitCommits(t.Context(), driver.AwaitCommitsParams{KeySpace: "exactly", Timeout: timeout})
		}
		testenv.Must(t, call(t.Context(), "pay-1", func(ctx context.Context) error {
			if err := await(300 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("during a transaction, AwaitCommits returned %v, want a timeout", err)
			}
			return a.write("pay-1")(ctx)
		}, a.exactly))
		a.wantEffects("pay-1")

		if testenv.All() { // this also waits for any transaction that another test abandoned
			testenv.Must(t, await(time.Hour))
		}
	})
}
