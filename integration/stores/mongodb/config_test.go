package mongodb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	_ "github.com/idem-go/idem/drivers/mongo/mongourl"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func configuration(url string) idemconfig.Config {
	return idemconfig.Config{Store: url, Default: "payments", Operations: map[string]idemconfig.Operation{
		"payments": {Guarantee: "exactly-once"},
		"letters":  {Guarantee: "at-most-once"},
		"emails":   {Guarantee: "at-least-once"},
	}}
}

// insert writes an effect of the key in the transaction of an ExactlyOnce function.
func insert(ctx context.Context, collection, key string) error {
	db, ok := idemmongo.Database(ctx)
	if !ok {
		return errors.New("the context has no database")
	}

	return testenv.ErrorOf(db.Collection(collection).InsertOne(ctx, bson.M{"key": key}))
}

// payThreeTimes makes a call that times out after its write, one that succeeds, and a duplicate.
func payThreeTimes(t *testing.T, url, effects string) {
	t.Helper()

	registry, err := idemconfig.Open(t.Context(), configuration(url))
	testenv.Must(t, err)

	defer func() { testenv.Must(t, registry.Close(t.Context())) }()

	for _, want := range []error{context.DeadlineExceeded, nil, nil} {
		got := idem.Do(registry.Context(t.Context()), "pay-42", func(ctx context.Context) error {
			return errors.Join(insert(ctx, effects, "pay-42"), want)
		})
		if !errors.Is(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestConfiguredStoreCommitsTheEffectWithItsRecord(t *testing.T) {
	t.Parallel()

	allstores.Each(t, mongotest.Servers, func(t *testing.T, name testenv.Name) {
		t.Helper()

		url := testenv.Backend(t, name)
		db := mongotest.Connect(t, url)
		records := mongotest.Name(t, db)
		effects := mongotest.Create(t, db, mongotest.Name(t, db)).Name()

		payThreeTimes(t, url+"#"+records, effects)

		for _, collection := range []string{records, effects} {
			if got, err := db.Collection(collection).CountDocuments(t.Context(), bson.M{}); err != nil || got != 1 {
				t.Errorf("got %d documents in %s, %v, want 1", got, collection, err)
			}
		}
	})
}

func TestNestedCallIsRolledBackWithItsCallerIfOnlyTheirCollectionsDiffer(t *testing.T) {
	t.Parallel()

	url := testenv.Backend(t, testenv.Mongo)
	db := mongotest.Connect(t, url)
	ledger := mongotest.Name(t, db)
	config := configuration(url + "#" + mongotest.Name(t, db))
	config.Operations["ledger"] = idemconfig.Operation{Store: url + "#" + ledger, Guarantee: "exactly-once"}
	registry, err := idemconfig.Open(t.Context(), config)
	testenv.Must(t, err)

	defer func() { testenv.Must(t, registry.Close(t.Context())) }()

	errDeclined := errors.New("declined")

	err = idem.Do(registry.Context(t.Context()), "pay-42", func(ctx context.Context) error {
		testenv.Must(t, idem.Do(ctx, "debit-42", func(context.Context) error { return nil }, idem.Alias("ledger")))

		return errDeclined
	})
	if !errors.Is(err, errDeclined) {
		t.Errorf("got %v, want the function's error", err)
	}

	if got, err := db.Collection(ledger).CountDocuments(t.Context(), bson.M{}); err != nil || got != 0 {
		t.Errorf("got %d records of the nested call, %v, want none", got, err)
	}
}

func TestSkipMigrationCreatesNoCollection(t *testing.T) {
	t.Parallel()

	url := testenv.Backend(t, testenv.Mongo)
	db := mongotest.Connect(t, url)
	records := mongotest.Name(t, db)
	config := configuration(url + "#" + records)
	config.SkipMigration = true

	if _, err := idemconfig.Open(t.Context(), config); !strings.Contains(fmt.Sprint(err), "idem migrate") {
		t.Errorf("got %v, want the advice to migrate", err)
	}

	if got, err := db.ListCollectionNames(t.Context(), bson.M{"name": records}); err != nil || len(got) > 0 {
		t.Errorf("got the collections %q, %v, want none", got, err)
	}
}

func TestUserNeedsOnlyTheRoleReadWrite(t *testing.T) {
	t.Parallel()

	const password = "hunter2:@ü%"

	keyFile := filepath.Join(t.TempDir(), "key")
	testenv.Must(t, os.WriteFile(keyFile, []byte(rand.Text()), 0o600))

	server := startCluster(t, 0, 1, "--keyFile", keyFile).Sets[0].Members[0]
	_, err := server.Run(t.Context(), bson.D{ // the first user needs no login, but can have only roles of admin
		{Key: "createUser", Value: "root"},
		{Key: "pwd", Value: "root"},
		{Key: "roles", Value: []string{"root"}},
	})
	testenv.Must(t, err)

	err = mongotest.Connect(t, "mongodb://root:root@"+server.Address+"/admin").RunCommand(t.Context(), bson.D{
		{Key: "createUser", Value: "app"},
		{Key: "pwd", Value: password},
		{Key: "roles", Value: []bson.M{{"role": "readWrite", "db": "shop"}}},
	}).Err()
	testenv.Must(t, err)

	login := "mongodb://app:" + password + "@" + server.Address
	payThreeTimes(t, login+"/shop?authSource=admin", "effects")

	for url, want := range map[string]string{
		login + "/shop":                   "set authSource",
		login + "/other?authSource=admin": "not authorized",
		"mongodb://app:hunter2@" + server.Address + "/shop?authSource=admin": "check the password",
		"mongodb://" + server.Address + "/shop":                              "requires authentication",
	} {
		_, err := idemconfig.Open(t.Context(), configuration(url))
		if got := fmt.Sprintf("%+v", err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q and no password", url, got, want)
		}
	}
}
