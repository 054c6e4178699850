package compat_test

import (
	"math"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// mongoDriver is what a place on MongoDB has instead of the name of a SQL driver.
const mongoDriver = "mongo"

func newMongoPlace(t *testing.T) allstores.Place {
	t.Helper()
	url := testenv.Backend(t, testenv.Mongo)
	return allstores.Place{Driver: mongoDriver, DSN: url, Table: mongotest.Name(t, mongotest.Connect(t, url))}
}

func collection(t *testing.T, place allstores.Place) *mongo.Collection {
	t.Helper()
	return mongotest.Connect(t, place.DSN).Collection(place.Table)
}

func dumpMongo(t *testing.T, place allstores.Place) (documents []string) {
	t.Helper()
	cursor, err := collection(t, place).Find(t.Context(), bson.D{})
	testenv.Must(t, err)
	var all []bson.Raw
	testenv.Must(t, cursor.All(t.Context(), &all))

	for _, document := range all {
		text, err := bson.MarshalExtJSON(document, true, false)
		testenv.Must(t, err)
		documents = append(documents, string(text))
	}
	return documents
}

func restoreMongo(t *testing.T, place allstores.Place, documents []string, shift time.Duration) {
	t.Helper()
	records := collection(t, place)
	for _, text := range documents {
		var document bson.D
		testenv.Must(t, bson.UnmarshalExtJSON([]byte(text), true, &document))
		for i, field := range document {
			if at, ok := field.Value.(bson.DateTime); ok && at != math.MaxInt64 {
				document[i].Value = bson.DateTime(later(int64(at), shift.Milliseconds()))
			}
		}
		_, err := records.InsertOne(t.Context(), document)
		testenv.Must(t, err)
	}
}
