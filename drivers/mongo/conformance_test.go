package idemmongo_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/network"
)

func TestConformance(t *testing.T) { //nolint:paralleltest // the suite looks for leaked goroutines
	conformance.Run(t, harness(t, testenv.Mongo))
}

func TestConformanceOnThreeMembers(t *testing.T) { //nolint:paralleltest // see TestConformance
	testenv.SkipUnlessAll(t, "it repeats TestConformance")
	conformance.Run(t, harness(t, testenv.MongoReplicas))
}

func TestConformanceOnTwoShards(t *testing.T) { //nolint:paralleltest // see TestConformance
	testenv.SkipUnlessAll(t, "it repeats TestConformance")
	conformance.Run(t, harness(t, testenv.MongoSharded))
}

// handle is what the harness knows about a store.
type handle struct {
	ahead   *atomic.Int64
	proxies []*faults.Proxy
}

func harness(t *testing.T, server testenv.Name) conformance.Harness {
	t.Helper()
	db := newDatabase(t, connect(t, at(t, server)))
	testenv.Must(t, db.CreateCollection(t.Context(), "effects"))

	var handles, clocks sync.Map
	handleOf := func(d driver.Driver) handle {
		h, _ := handles.Load(d)
		return h.(handle)
	}
	clockOf := func(tb testing.TB) *atomic.Int64 {
		tb.Helper()
		clock, _ := clocks.LoadOrStore(tb.Name(), new(atomic.Int64))
		return clock.(*atomic.Int64)
	}
	open := func(tb testing.TB, client *mongo.Client, collection string, h handle) *idemmongo.Store {
		tb.Helper()
		store, err := idemmongo.Open(tb.Context(), client.Database(db.Name()), idemmongo.WithCollection(collection))
		testenv.Must(tb, err)
		store.SetAhead(func() time.Duration { return time.Duration(h.ahead.Load()) })
		if strings.Contains(tb.Name(), "lease-begins-after-the-wait") { // a later attempt has a suffix
			store.SetLongWait(0) // on a slow machine, the claim of this case may arrive just before the wait ends
		}
		handles.Store(store, h)
		return store
	}
	peer := func(tb testing.TB, d driver.Driver) driver.Driver {
		tb.Helper()
		return open(tb, connect(tb, at(tb, server)), d.(*idemmongo.Store).Records().Name(), handle{ahead: handleOf(d).ahead})
	}

	var report string
	if testenv.All() {
		report = "../../conformance/REPORT.md"
	}
	return conformance.Harness{
		Name:   "MongoDB",
		Report: report,
		Open: func(tb testing.TB) driver.Driver {
			tb.Helper()
			testenv.SkipUnlessSampledCase(t, tb)
			collection := testenv.UniqueName()
			tb.Cleanup(func() { _ = db.Collection(collection).Drop(context.Background()) })
			opts := at(tb, server)
			h := handle{ahead: clockOf(tb), proxies: throughProxies(tb, opts)}
			return open(tb, connect(tb, opts), collection, h)
		},
		Peer:   peer,
		Reopen: peer,
		Skewed: peer,
		Remote: func(tb testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
			tb.Helper()
			n := network.New(tb)
			client := connect(tb, at(tb, server).SetDialer(n))
			return open(tb, client, d.(*idemmongo.Store).Records().Name(), handle{ahead: handleOf(d).ahead}), n
		},
		Contains: func(tb testing.TB, d driver.Driver, text []byte) bool {
			tb.Helper()
			cursor, err := d.(*idemmongo.Store).Records().Find(tb.Context(), bson.D{})
			testenv.Must(tb, err)
			var documents []bson.Raw
			testenv.Must(tb, cursor.All(tb.Context(), &documents))
			return slices.ContainsFunc(documents, func(document bson.Raw) bool { return bytes.Contains(document, text) })
		},
		Advance: func(tb testing.TB, d time.Duration) {
			tb.Helper()
			clockOf(tb).Add(int64(d))
		},
		Interrupt: func(_ testing.TB, d driver.Driver) {
			for _, proxy := range handleOf(d).proxies {
				proxy.Cut()
			}
		},
		Effect: func(ctx context.Context, id string) error {
			d, _ := conformance.HandleFrom(ctx)
			_, err := d.(*idemmongo.Store).Records().Database().Collection("effects").InsertOne(ctx, bson.M{"id": id})
			return err
		},
		InTransaction: func(ctx context.Context, fn func(context.Context) error) error {
			d, _ := conformance.DriverFrom(ctx)
			return d.(*idemmongo.Store).Records().Database().Client().UseSession(ctx, func(ctx context.Context) error {
				session := mongo.SessionFromContext(ctx)
				if err := session.StartTransaction(); err != nil {
					return err
				}
				if err := fn(ctx); err != nil {
					return err
				}
				return session.CommitTransaction(ctx)
			})
		},
		Effects: func(ctx context.Context, id string) (int, error) {
			n, err := db.Collection("effects").CountDocuments(mongo.NewSessionContext(ctx, nil), bson.M{"id": id})
			return int(n), err
		},
	}
}
