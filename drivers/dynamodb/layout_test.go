package idemdynamodb_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

// layoutFixture has the items of writeEveryKindOfItem. Users' tables contain such items, so never
// edit it. A new layout gets a new number and another file.
const layoutFixture = "testdata/layout1.json"

func fixtureClaim(p driver.ClaimParams) driver.ClaimParams {
	p.Token = driver.Token([]byte("0123456789abcdef"))
	p.Owner = "host-1"
	p.Fingerprint = []byte("v001hash")
	return p
}

// writeEveryKindOfItem uses every attribute, and returns the table's items by their primary keys.
func writeEveryKindOfItem(t *testing.T, tab *table) map[string]dynamo.Object {
	t.Helper()
	store := tab.open(t)
	finish := func(id string, change func(*driver.CompleteParams)) {
		p := fixtureClaim(claimOf(id))
		claim(t, store, p)
		tab.advance(time.Second)
		c := completionOf(p)
		change(&c)
		complete(t, store, c)
	}

	finish("completed \xff", func(*driver.CompleteParams) {})
	finish("forever", func(c *driver.CompleteParams) { c.Retention = driver.RetainForever })
	finish("tombstone", func(c *driver.CompleteParams) { c.Tombstone = 30 * day })
	finish("unknown", func(c *driver.CompleteParams) { c.To, c.Outcome = driver.StateUncertain, nil })
	claim(t, store, fixtureClaim(atMostOnceClaimOf("running")))

	for _, id := range []string{"open saga", "finished saga"} {
		saga := fixtureClaim(claimOf(id))
		saga.KeepSteps = true
		of := driver.StepOf{Key: saga.Key, Generation: claim(t, store, saga).Generation, Name: "charge"}
		finish("step of "+id, func(c *driver.CompleteParams) { c.Step = &of })
	}
	complete(t, store, completionOf(fixtureClaim(claimOf("finished saga"))))

	storeJob(t, store, "job")
	job := fixtureClaim(claimOf("job"))
	notRun := driver.ResolveParams{Key: job.Key, Fence: claim(t, store, job).Fence, Action: driver.ResolveNotRun, Format: 1}
	complete(t, store, driver.CompleteParams{Key: job.Key, Token: job.Token, To: driver.StateUncertain, Retention: day, Format: 1})
	testenv.Must(t, testenv.ErrorOf(store.Resolve(t.Context(), notRun)))

	_, err := transact(t.Context(), store, claimOf("rolled back"), func(context.Context) error { return errSeatTaken })
	wantError(t, err, errSeatTaken, "")

	items := map[string]dynamo.Object{}
	_, err = transact(t.Context(), store, fixtureClaim(claimOf("held")), func(context.Context) error {
		for _, item := range tab.proxy.Call(t, "Scan", dynamo.Object{"TableName": tab.name})["Items"].([]any) {
			item := item.(dynamo.Object)
			item["revision"].(dynamo.Object)["S"] = "RANDOM"
			items[fmt.Sprint(item["pk"].(dynamo.Object)["S"], " ", item["sk"].(dynamo.Object)["S"])] = item
		}
		return nil
	})
	testenv.Must(t, err)
	return items
}

func readLayoutFixture(t *testing.T) (items map[string]dynamo.Object) {
	t.Helper()
	data, err := os.ReadFile(layoutFixture)
	testenv.Must(t, err)
	testenv.Must(t, json.Unmarshal(data, &items))
	return items
}

func TestStoreWritesLayout1(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	tab.stopClock()

	got := writeEveryKindOfItem(t, tab)
	want := readLayoutFixture(t)
	if len(got) != len(want) {
		t.Errorf("got %d items, want %d", len(got), len(want))
	}
	for key := range want {
		if !reflect.DeepEqual(got[key], want[key]) {
			t.Errorf("got the item\n%v\nwant\n%v", got[key], want[key])
		}
	}
}

func TestStoreReadsLayout1(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	tab.stopClock()
	tab.advance(time.Minute)
	for _, item := range readLayoutFixture(t) {
		tab.proxy.Call(t, "PutItem", dynamo.Object{"TableName": tab.name, "Item": item})
	}
	store := tab.open(t)

	for _, id := range []string{"completed \xff", "forever", "tombstone", "finished saga", "step of open saga", "step of finished saga"} {
		got := wantDecision(t, store, claimOf(id), driver.DecisionCompleted)
		if string(got.Outcome) != "outcome" || string(got.Fingerprint) != "v001hash" || got.Owner != "host-1" {
			t.Errorf("%q was replayed as %+v, want its outcome, fingerprint, and owner", id, got)
		}
	}
	wantDecision(t, store, claimOf("unknown"), driver.DecisionUncertain)
	wantDecision(t, store, claimOf("held"), driver.DecisionInFlight)
	claim(t, store, claimOf("rolled back"))
	complete(t, store, completionOf(fixtureClaim(claimOf("running"))))
	if got := unfinished(t, store, 10); !slices.Equal(got, []string{"job"}) {
		t.Errorf("got the unfinished keys %q, want the job", got)
	}

	saga := wantDecision(t, store, claimOf("open saga"), driver.DecisionInFlight)
	steps, err := store.Steps(t.Context(), driver.StepsParams{Key: keyOf("open saga"), Generation: saga.Generation})
	if err != nil || len(steps.Steps) != 1 || steps.Steps[0].Name != "charge" {
		t.Errorf("got the steps %+v, %v, want the charge", steps, err)
	}

	tab.advance(10 * day)
	tab.deleteExpired(t)
	if got, want := purge(t, store), (driver.PurgeResult{Purged: 1, Erased: 1}); got != want {
		t.Errorf("Purge returned %+v, want %+v", got, want)
	}
	wantDecision(t, store, claimOf("tombstone"), driver.DecisionExpired)
	wantDecision(t, store, claimOf("forever"), driver.DecisionCompleted)
}

func TestUnreadableItemBlocksOnlyItsOwnKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		set    attributes
		remove string
		want   error
	}{
		"a newer layout":       {set: attributes{"layout": number(2), "state": text("new")}, want: driver.ErrNewerFormat},
		"no layout":            {remove: "layout", want: driver.ErrCorrupt},
		"no state":             {remove: "state", want: driver.ErrCorrupt},
		"no key":               {remove: "key", want: driver.ErrCorrupt},
		"no revision":          {remove: "revision", want: driver.ErrCorrupt},
		"a numeric revision":   {set: attributes{"revision": number(1)}, want: driver.ErrCorrupt},
		"a state out of range": {set: attributes{"state": number(256 + 5)}, want: driver.ErrCorrupt},
		"a string as payload":  {set: attributes{"payload": text("input")}, want: driver.ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)
			storeJob(t, tab.open(t), "damaged")
			item := tab.scan(t, dynamodb.ScanInput{})[0]
			maps.Copy(item, c.set)
			delete(item, c.remove)
			testenv.Must(t, testenv.ErrorOf(tab.admin.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: &tab.name, Item: item})))

			store := tab.open(t)
			storeJob(t, store, "intact")
			wantError(t, testenv.ErrorOf(store.Claim(t.Context(), claimOf("damaged"))), c.want, "")
			if got := unfinished(t, store, 1); !slices.Equal(got, []string{"intact"}) {
				t.Errorf("got the unfinished keys %q, want the intact one", got)
			}

			res, err := store.Resolve(t.Context(), driver.ResolveParams{Key: keyOf("damaged"), Action: driver.ResolveDiscard, Format: 1})
			if want := errors.Is(c.want, driver.ErrCorrupt); res.Applied != want {
				t.Fatalf("the item was discarded: %v, %v, want %v", res.Applied, err, want)
			}
			if res.Applied {
				claim(t, store, claimOf("damaged"))
			}
		})
	}
}
