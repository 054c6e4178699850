package mongodb

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/integration/internal/mongocluster"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
)

func administer(t *testing.T, server *mongocluster.Server, command bson.D) bson.Raw {
	t.Helper()
	reply, err := server.Run(t.Context(), command)
	testenv.Must(t, err)
	return reply
}

// pollUntil waits for something that the server does in the background.
func pollUntil(t *testing.T, what string, happened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !happened(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("got no %s after %v", what, patience)
		}
	}
}

func TestServerWithoutAReplicaSetIsRefused(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(testenv.Port(t))
	server := exec.CommandContext(t.Context(), testenv.Backend(t, testenv.Mongod),
		"--bind_ip=127.0.0.1", "--port="+port, "--nounixsocket", "--dbpath="+t.TempDir())
	testenv.Must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })

	db := mongotest.Connect(t, "mongodb://127.0.0.1:"+port+"/shop", options.Client().SetServerSelectionTimeout(patience))
	store, err := idemmongo.New(db)
	testenv.Must(t, err)

	_, verified := store.Verify(t.Context(), driver.VerifyParams{})
	for _, err := range []error{verified, store.Migrate(t.Context())} {
		if !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), "--replSet") {
			t.Errorf("got %v, want ErrUnfit with advice", err)
		}
	}
}

func TestVerifyNamesWeakConcernsOfTheServer(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 0, 1)
	server := cluster.Sets[0].Members[0]
	store := mongotest.Store(t, mongotest.Connect(t, cluster.URL()), "records")

	administer(t, server, bson.D{{Key: "setDefaultRWConcern", Value: 1}, {Key: "defaultWriteConcern", Value: bson.M{"w": 1}}})
	res, err := store.Verify(t.Context(), driver.VerifyParams{})
	if err != nil || !strings.Contains(strings.Join(res.Warnings, " "), "default write concern") {
		t.Errorf("got %q, %v, want a warning of the default write concern", res.Warnings, err)
	}

	var config bson.M
	testenv.Must(t, administer(t, server, bson.D{{Key: "replSetGetConfig", Value: 1}}).Lookup("config").Unmarshal(&config))
	config["writeConcernMajorityJournalDefault"] = false
	administer(t, server, bson.D{{Key: "replSetReconfig", Value: config}, {Key: "force", Value: true}})
	_, err = store.Verify(t.Context(), driver.VerifyParams{})
	if !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), "writeConcernMajorityJournalDefault") {
		t.Errorf("got %v, want ErrUnfit with the name of the setting", err)
	}
}

func TestFunctionThatOutlivesItsTransactionRunsOnce(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 0, 1, shortTransactions)
	op, err := idem.New("slow", mongotest.Store(t, mongotest.Connect(t, cluster.URL()), "records"), idem.ExactlyOnce)
	testenv.Must(t, err)

	runs := 0
	_, err = idem.Execute(t.Context(), "key", func(context.Context) (int, error) {
		runs++
		pollUntil(t, "end of the transaction", func() bool {
			status := administer(t, cluster.Sets[0].Members[0], bson.D{{Key: "serverStatus", Value: 1}})
			return status.Lookup("transactions", "currentOpen").AsInt64() == 0
		})
		return runs, nil
	}, idem.On(op))

	if runs != 1 || !errors.Is(err, idem.ErrStore) || !strings.Contains(err.Error(), "transactionLifetimeLimitSeconds") {
		t.Errorf("got %v after %d runs, want ErrStore with the name of the limit after one", err, runs)
	}
}

func TestServerDeletesOnlyExpiredRecords(t *testing.T) {
	t.Parallel()
	db := mongotest.Connect(t, startCluster(t, 0, 1, "--setParameter=ttlMonitorSleepSecs=1").URL())
	op, err := idem.New("kept", mongotest.Store(t, db, "records"), idem.AtLeastOnce)
	testenv.Must(t, err)
	for key, retention := range map[string]time.Duration{"hour": time.Hour, "day": 24 * time.Hour, "ever": driver.RetainForever} {
		_, err := idem.Execute(t.Context(), key, func(context.Context) (int, error) { return 1, nil }, idem.On(op), idem.WithRetention(retention))
		testenv.Must(t, err)
	}

	records := db.Collection("records", options.Collection().SetReadConcern(readconcern.Majority()))
	twoHoursOlder := bson.A{bson.M{"$set": bson.M{"deleteAt": bson.M{"$subtract": bson.A{"$deleteAt", (2 * time.Hour).Milliseconds()}}}}}
	_, err = records.UpdateMany(t.Context(), bson.M{"deleteAt": bson.M{"$exists": true}}, twoHoursOlder)
	testenv.Must(t, err)
	pollUntil(t, "deletion", func() bool {
		n, err := records.CountDocuments(t.Context(), bson.M{})
		testenv.Must(t, err)
		return n < 3
	})

	for key, want := range map[string]bool{"hour": false, "day": true, "ever": true} {
		if _, found, err := op.Inspect(t.Context(), key); err != nil || found != want {
			t.Errorf("%s: got found %v, %v, want %v", key, found, err, want)
		}
	}
}

func TestNoCallGetsAnOutcomeThatAFailoverCouldUndo(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it starts three servers")
	cluster := startCluster(t, 0, 3)
	db := mongotest.Connect(t, cluster.URL(), options.Client().SetWriteConcern(writeconcern.W1()))
	store := mongotest.Store(t, db, "records")
	replication := func(stopped string) {
		for _, member := range cluster.Sets[0].Members {
			administer(t, member, bson.D{{Key: "configureFailPoint", Value: "stopReplProducer"}, {Key: "mode", Value: stopped}})
		}
	}
	pay := func(ctx context.Context, g idem.Guarantee, receipt string) (string, error) {
		op, err := idem.New("payments", store, g)
		testenv.Must(t, err)
		return idem.Execute(ctx, "key", func(context.Context) (string, error) { return receipt, nil }, idem.On(op))
	}

	replication("alwaysOn")
	session, err := db.Client().StartSession()
	testenv.Must(t, err)
	defer session.EndSession(t.Context())
	_, err = session.WithTransaction(t.Context(), func(ctx context.Context) (any, error) { return pay(ctx, idem.ExactlyOnce, "first") })
	testenv.Must(t, err)

	for _, g := range []idem.Guarantee{idem.ExactlyOnce, idem.AtLeastOnce} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if got, err := pay(ctx, g, "second"); err == nil {
			t.Errorf("%v: got %q while only the primary has it, want an error", g, got)
		}
		cancel()
	}

	replication("off")
	if got, err := pay(t.Context(), idem.ExactlyOnce, "third"); got != "first" {
		t.Errorf("got %q, %v, want the first receipt", got, err)
	}
}
