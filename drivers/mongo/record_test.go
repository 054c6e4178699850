package idemmongo_test

import (
	"bytes"
	"os"
	"strconv"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

func TestDamagedRecordBlocksItsKeyUntilItIsDiscarded(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	a := newApp(t, at(t, testenv.Mongo))
	discard := driver.ResolveParams{Key: claimOf("key").Key, Action: driver.ResolveDiscard, Format: 1}

	for _, damage := range []bson.M{
		{"$unset": bson.M{"end": 1}},
		{"$unset": bson.M{"outcome": 1}},
		{"$unset": bson.M{"retention": 1}},
		{"$unset": bson.M{"revision": 1}},
		{"$set": bson.M{"state": 9}},
		{"$set": bson.M{"fence": "$text"}},
	} {
		a.finish(claimOf("key"), nil)
		_, err := a.store.Records().UpdateOne(ctx, bson.M{}, damage)
		testenv.Must(t, err)

		_, err = a.store.Claim(ctx, claimOf("key"))
		wantError(t, err, driver.ErrCorrupt)
		page, err := a.store.List(ctx, driver.ListParams{Limit: 5})
		if err != nil || len(page.Records) != 1 || page.Records[0].Key != discard.Key {
			t.Errorf("%v: List returned %+v, %v; want the key", damage, page, err)
		}
		if res, err := a.store.Resolve(ctx, discard); err != nil || !res.Applied {
			t.Fatalf("%v: Resolve returned %+v, %v; want Applied", damage, res, err)
		}
	}
}

// finish claims and completes a key.
func (a *app) finish(p driver.ClaimParams, of *driver.StepOf) {
	a.t.Helper()
	_, err := a.store.Claim(a.t.Context(), p)
	testenv.Must(a.t, err)
	c := completionOf(p)
	c.Step = of
	_, err = a.store.Complete(a.t.Context(), c)
	testenv.Must(a.t, err)
}

func TestRecordWithANewerLayoutIsLeftAlone(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	a.finish(claimOf("key"), nil)
	_, err := a.store.Records().UpdateOne(t.Context(), bson.M{}, bson.M{"$set": bson.M{"layout": 2, "state": "done"}})
	testenv.Must(t, err)

	_, err = a.store.Claim(t.Context(), claimOf("key"))
	wantError(t, err, driver.ErrNewerFormat)
	_, err = a.store.Resolve(t.Context(), driver.ResolveParams{Key: claimOf("key").Key, Action: driver.ResolveDiscard, Format: 1})
	wantError(t, err, driver.ErrNewerFormat)
}

// The fixture must never be edited: a new layout gets a new file.
func TestRecordsOfTheFirstLayoutAreReadWhole(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	fixture, err := os.ReadFile("testdata/layout1.jsonl")
	testenv.Must(t, err)
	for line := range bytes.Lines(fixture) {
		var document bson.Raw
		testenv.Must(t, bson.UnmarshalExtJSON(line, true, &document))
		if lost := idemmongo.FieldsLostFrom(document); len(lost) > 0 {
			t.Errorf("the fields %q of %s are lost or changed, want none", lost, line)
		}
		_, err := a.store.Records().InsertOne(t.Context(), document)
		testenv.Must(t, err)
	}

	for id, want := range map[string]driver.Decision{
		"completed": driver.DecisionCompleted,
		"step":      driver.DecisionCompleted,
		"uncertain": driver.DecisionUncertain,
		"running":   driver.DecisionInFlight,
		"resolved":  driver.DecisionClaimed,
	} {
		got, err := a.store.Claim(t.Context(), claimOf(id))
		if err != nil || got.Decision != want || string(got.Fingerprint) != "v1..request" {
			t.Errorf("%s: got %+v, %v; want %v with the fingerprint", id, got, err, want)
		}
	}
}

func TestOptionsOfTheClientDoNotApplyToRecords(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo).
		SetWriteConcern(writeconcern.Unacknowledged()).
		SetRetryWrites(false).
		SetServerAPIOptions(options.ServerAPI(options.ServerAPIVersion1).SetStrict(true)).
		SetBSONOptions(&options.BSONOptions{OmitEmpty: true, IntMinSize: true, UseJSONStructTags: true, NilByteSliceAsEmpty: true}))

	p := claimOf("$key")
	_, err := a.store.Claim(t.Context(), p)
	testenv.Must(t, err)
	_, err = a.store.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})
	testenv.Must(t, err)
	a.finish(claimOf("$key"), nil)

	for range 2 {
		testenv.Must(t, call(t.Context(), "$key", a.write("effect"), a.exactly))
	}
	a.wantEffects("effect")
}

func TestFinishingStepsDeletesOldOnes(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	of := &driver.StepOf{Key: claimOf("gone").Key, Generation: 1, Name: "step"}
	a.finish(claimOf("old"), of)
	a.store.SetAhead(func() time.Duration { return 2 * time.Hour })

	const enough = 2000 // the chance of no sweep is below 1e-17
	for i := range enough {
		a.finish(claimOf(strconv.Itoa(i)), of)
		old, err := a.store.Inspect(t.Context(), driver.InspectParams{Key: claimOf("old").Key})
		testenv.Must(t, err)
		if !old.Found {
			return
		}
	}
	t.Errorf("the old step is still there after %d new ones", enough)
}
