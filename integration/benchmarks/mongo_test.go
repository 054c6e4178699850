package benchmarks_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
	"golang.org/x/sync/errgroup"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var mongoRecords = flag.Int("mongo.records", 100_000, "the number of records in BenchmarkMongoFull")

// mongoCalls makes the same calls with idem and with hand-written commands. Those insert a marker
// with a token and add the result to it; an index expires it. They have no takeovers, fences or
// fingerprints, and use the clock of the client. Both sides wait for a majority, and have random
// keys.
type mongoCalls struct {
	records, raw, effects *mongo.Collection
	lease, exact          *idem.Operation
	replays               atomic.Int64
}

const mongoReplayed = 512 // see replayed

func openMongo(b *testing.B, name testenv.Name) *mongoCalls {
	b.Helper()

	majority := options.Client().SetWriteConcern(writeconcern.Majority()).SetReadConcern(readconcern.Majority())
	db := mongotest.Connect(b, testenv.Backend(b, name), majority)
	records := mongotest.Name(b, db)
	store := mongotest.Store(b, db, records)

	m := &mongoCalls{
		records: db.Collection(records),
		raw:     mongotest.Create(b, db, mongotest.Name(b, db)),
		effects: mongotest.Create(b, db, mongotest.Name(b, db)),
		lease:   stores.Operation(b, "payments", store, idem.AtLeastOnce),
		exact:   stores.Operation(b, "transfers", store, idem.ExactlyOnce),
	}

	expiry := mongo.IndexModel{Keys: bson.M{"expires": 1}, Options: options.Index().SetExpireAfterSeconds(0)}
	testenv.Must(b, testenv.ErrorOf(m.raw.Indexes().CreateOne(b.Context(), expiry)))

	return m
}

func (m *mongoCalls) leased(ctx context.Context, key string) error {
	return testenv.ErrorOf(idem.Execute(ctx, key, charge, idem.On(m.lease)))
}

func (m *mongoCalls) transacted(ctx context.Context, key string) error {
	return testenv.ErrorOf(idem.Execute(ctx, key, m.book, idem.On(m.exact)))
}

func (m *mongoCalls) book(ctx context.Context) (receipt, error) {
	return want, testenv.ErrorOf(m.effects.InsertOne(ctx, bson.M{"cents": want.Amount}))
}

func (m *mongoCalls) rawLeased(ctx context.Context, key string) error {
	return m.rawCall(ctx, key, charge)
}

func (m *mongoCalls) rawTransacted(ctx context.Context, key string) error {
	session, err := m.raw.Database().Client().StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)

	call := func(ctx context.Context) (any, error) { return nil, m.rawCall(ctx, key, m.book) }

	return testenv.ErrorOf(session.WithTransaction(ctx, call, options.Transaction().SetReadConcern(readconcern.Snapshot())))
}

func (m *mongoCalls) rawCall(ctx context.Context, key string, fn func(context.Context) (receipt, error)) error {
	token := rand.Text()

	if _, err := m.raw.InsertOne(ctx, bson.M{"_id": key, "token": token, "expires": time.Now().Add(time.Minute)}); err != nil {
		return err
	}

	if _, err := fn(ctx); err != nil {
		return err
	}

	outcome := bson.M{"outcome": rawOutcome, "expires": time.Now().Add(24 * time.Hour)}

	return testenv.ErrorOf(m.raw.UpdateOne(ctx, bson.M{"_id": key, "token": token}, bson.M{"$set": outcome}))
}

func (m *mongoCalls) rawReplay(ctx context.Context, key string) error {
	return testenv.ErrorOf(m.raw.FindOne(ctx, bson.M{"_id": key}).Raw())
}

type keyedCall func(ctx context.Context, key string) error

func withNewKeys(call keyedCall) func(context.Context) error {
	return func(ctx context.Context) error { return call(ctx, rand.Text()) }
}

func (m *mongoCalls) withOldKeys(call keyedCall) func(context.Context) error {
	return func(ctx context.Context) error {
		return call(ctx, strconv.FormatInt(m.replays.Add(1)%mongoReplayed, 10))
	}
}

// repeat makes n calls, many at a time.
func repeat(b *testing.B, n int, call func(context.Context) error) {
	b.Helper()

	var group errgroup.Group

	group.SetLimit(32)

	for range n {
		group.Go(func() error { return call(b.Context()) })
	}

	testenv.Must(b, group.Wait())
}

func compareCallers(b *testing.B, name string, ours, theirs func(context.Context) error) {
	b.Helper()

	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint(name, "/", callers), func(b *testing.B) { compareTurns(b, callers, ours, theirs) })
	}
}

// BenchmarkMongo compares idem with the minimum that an engineer would write instead. See
// compareTurns for the metrics.
func BenchmarkMongo(b *testing.B) {
	for _, name := range mongotest.Servers {
		b.Run(string(name), func(b *testing.B) {
			m := openMongo(b, name)
			for _, call := range []keyedCall{m.leased, m.transacted, m.rawLeased} {
				repeat(b, mongoReplayed, m.withOldKeys(call))
			}

			compareCallers(b, "first", withNewKeys(m.leased), withNewKeys(m.rawLeased))
			compareCallers(b, "replay", m.withOldKeys(m.leased), m.withOldKeys(m.rawReplay))
			compareCallers(b, "exactly-once", withNewKeys(m.transacted), withNewKeys(m.rawTransacted))
			compareCallers(b, "exactly-once-replay", m.withOldKeys(m.transacted), m.withOldKeys(m.rawReplay))
		})
	}
}

// BenchmarkMongoFull compares first calls on a full store with hand-written commands on a
// collection of the same size, and with first calls on a store that began empty.
func BenchmarkMongoFull(b *testing.B) {
	full := openMongo(b, testenv.Mongo)
	repeat(b, 1, withNewKeys(full.leased))
	repeat(b, 1, withNewKeys(full.rawLeased))
	multiply(b, full.records, *mongoRecords)
	multiply(b, full.raw, *mongoRecords)

	compareCallers(b, "beside-raw", withNewKeys(full.leased), withNewKeys(full.rawLeased))
	compareCallers(b, "beside-empty", withNewKeys(full.leased), withNewKeys(openMongo(b, testenv.Mongo).leased))
}

// multiply inserts n copies of a document, each with another random key at the end of its ID.
func multiply(b *testing.B, collection *mongo.Collection, n int) {
	b.Helper()

	const batch = 10_000

	original, err := collection.FindOne(b.Context(), bson.M{}).Raw()
	testenv.Must(b, err)

	key := regexp.MustCompile(`[A-Z2-7]{26}\b`).Find(original.Lookup("_id").Value)
	if key == nil {
		b.Fatalf("got %v, want a random key in the ID", original)
	}

	for ; n > 0; n -= batch {
		copies := make([]bson.Raw, min(n, batch))
		for i := range copies {
			copies[i] = bytes.ReplaceAll(original, key, []byte(rand.Text()))
		}

		testenv.Must(b, testenv.ErrorOf(collection.InsertMany(b.Context(), copies)))
	}

	flush(b, collection)
}

// flush makes the server write its cache to the files.
func flush(b *testing.B, collection *mongo.Collection) {
	b.Helper()
	testenv.Must(b, collection.Database().Client().Database("admin").RunCommand(b.Context(), bson.M{"fsync": 1}).Err())
}

// BenchmarkMongoRecordSize reports the bytes of a record on one member: as BSON, compressed in its
// file, and in all indexes.
func BenchmarkMongoRecordSize(b *testing.B) {
	for _, name := range []testenv.Name{testenv.Mongo, testenv.MongoSharded} {
		b.Run(string(name), func(b *testing.B) {
			m := openMongo(b, name)
			for b.Loop() {
				repeat(b, 20_000, withNewKeys(m.leased))
			}

			flush(b, m.records)

			stats, err := m.records.Database().RunCommand(b.Context(), bson.M{"collStats": m.records.Name()}).Raw()
			testenv.Must(b, err)

			for field, unit := range map[string]string{"size": "bson-bytes", "storageSize": "file-bytes", "totalIndexSize": "index-bytes"} {
				b.ReportMetric(float64(stats.Lookup(field).AsInt64())/float64(stats.Lookup("count").AsInt64()), unit)
			}
		})
	}
}
