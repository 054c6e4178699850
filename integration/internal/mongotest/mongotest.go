// Package mongotest opens MongoDB stores for tests. It is not a part of internal/testenv, because
// the main module does not require the client.
package mongotest

import (
	"context"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/connstring"

	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

// Servers lists the kinds of deployments.
var Servers = []testenv.Name{testenv.Mongo, testenv.MongoReplicas, testenv.MongoSharded}

// Connect returns the database of the URL, with a new client that is closed when the test ends.
func Connect(tb testing.TB, url string, opts ...*options.ClientOptions) *mongo.Database {
	tb.Helper()

	parsed, err := connstring.Parse(url)
	testenv.Must(tb, err)

	client, err := mongo.Connect(append([]*options.ClientOptions{options.Client().ApplyURI(url)}, opts...)...)
	testenv.Must(tb, err)

	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()

		_ = client.Disconnect(ctx)
	})

	return client.Database(parsed.Database)
}

// Name returns the name for a new collection, which is dropped when the test ends.
func Name(tb testing.TB, db *mongo.Database) string {
	tb.Helper()

	name := testenv.UniqueName()
	tb.Cleanup(func() { testenv.Must(tb, db.Collection(name).Drop(context.Background())) })

	return name
}

// Create creates a collection. Behind a router, it spreads the collection over the shards.
func Create(tb testing.TB, db *mongo.Database, name string) *mongo.Collection {
	tb.Helper()

	testenv.Must(tb, db.CreateCollection(tb.Context(), name))

	hello, err := db.RunCommand(tb.Context(), bson.M{"hello": 1}).Raw()
	testenv.Must(tb, err)

	if kind, _ := hello.Lookup("msg").StringValueOK(); kind == "isdbgrid" {
		command := bson.D{{Key: "shardCollection", Value: db.Name() + "." + name}, {Key: "key", Value: bson.M{"_id": "hashed"}}}
		testenv.Must(tb, db.Client().Database("admin").RunCommand(tb.Context(), command).Err())
	}

	return db.Collection(name)
}

// Store returns the migrated store in the named collection.
func Store(tb testing.TB, db *mongo.Database, name string) *idemmongo.Store {
	tb.Helper()

	store, err := idemmongo.New(db, idemmongo.WithCollection(name))
	testenv.Must(tb, err)
	testenv.Must(tb, store.Migrate(tb.Context()))

	return store
}
