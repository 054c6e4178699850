package idemmongo_test

import (
	"context"
	"reflect"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

// wantReplay checks that a duplicate gets either the first result or the given error.
func wantReplay[T any](t *testing.T, first T, want error) {
	t.Helper()
	store, err := idemmemory.New()
	testenv.Must(t, err)
	opts := []idem.ExecuteOption{on(t, "results", store, idem.AtLeastOnce), idem.WithCodec(idemmongo.Codec())}
	_, err = idem.Execute(t.Context(), "key", func(context.Context) (T, error) { return first, nil }, opts...)
	testenv.Must(t, err)

	got, err := idem.Execute(t.Context(), "key", func(context.Context) (T, error) { return first, errDeclined }, opts...)
	wantError(t, err, want)
	if err == nil && !reflect.DeepEqual(got, first) {
		t.Errorf("got %#v, want %#v", got, first)
	}
}

func TestCodecReplaysTheValuesOfTheClient(t *testing.T) {
	t.Parallel()
	id := bson.NewObjectID()
	wantReplay(t, &mongo.InsertOneResult{InsertedID: id, Acknowledged: true}, nil)
	wantReplay(t, &mongo.InsertManyResult{InsertedIDs: []any{id, "name"}}, nil)
	wantReplay(t, &mongo.UpdateResult{MatchedCount: 1}, nil)
	wantReplay(t, &mongo.BulkWriteResult{UpsertedIDs: map[int64]any{3: id}}, nil)
	wantReplay(t, bson.M{"at": bson.DateTime(7), "sum": bson.NewDecimal128(1, 2), "lines": bson.A{bson.D{{Key: "n", Value: int32(1)}}}}, nil)
	wantReplay(t, []bson.M{{"customer": bson.M{"_id": id}}}, nil)
	wantReplay(t, bson.M(nil), nil)
}

func TestCodecRefusesAValueThatItWouldChange(t *testing.T) {
	t.Parallel()
	wantReplay(t, time.Unix(1, 1).UTC(), idem.ErrResultOmitted)
	wantReplay(t, struct{ cents int }{500}, idem.ErrResultOmitted)
	wantReplay(t, bson.M{"cents": 500}, idem.ErrResultOmitted)
}
