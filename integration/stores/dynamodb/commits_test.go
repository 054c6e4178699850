package dynamodb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/gin-gonic/gin"
	"github.com/hibiken/asynq"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	m.Run()
}

var (
	errFunds = errors.New("insufficient funds")
	quiet    = slog.New(slog.DiscardHandler)
)

type work = func(context.Context) error

// transport passes one request with a new key to fn, as a call of op, and describes everything that
// its sender sees. If fn succeeds, the handler responds with "paid".
type transport func(t *testing.T, op *idem.Operation, fn work) string

// eachTransport runs test for every way into a handler.
func eachTransport(t *testing.T, test func(t *testing.T, name string, via transport)) {
	t.Helper()
	all := map[string]transport{"call": viaCall}
	for _, more := range []map[string]transport{httpTransports, rpcTransports, queueTransports, lambdaTransports} {
		maps.Copy(all, more)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Run(name, func(t *testing.T) { test(t, name, all[name]) })
	}
}

func viaCall(t *testing.T, op *idem.Operation, fn work) string {
	t.Helper()
	res, err := idem.ExecuteResult(t.Context(), rand.Text(), func(ctx context.Context) (string, error) { return paid(fn(ctx)) }, idem.On(op))
	return fmt.Sprintf("%q, ran %v, %s", res.Value, res.Ran, describeError(err))
}

func paid(err error) (string, error) {
	if err != nil {
		return "", err
	}
	return "paid", nil
}

// describeError omits the messages of other errors, which contain keys and table names.
func describeError(err error) string {
	switch {
	case err == nil:
		return "no error"
	case errors.Is(err, errFunds):
		return fmt.Sprintf("%T %q", err, err)
	case errors.As(err, new(*idem.Error)):
		return "idem's error"
	}
	return "another error"
}

func newOperation(t *testing.T, store driver.Driver) *idem.Operation {
	t.Helper()
	op, err := idem.New("payments", store, idem.ExactlyOnce, idem.WithLogger(quiet))
	testenv.Must(t, err)
	return op
}

// openDynamoDB returns a store, and a function that makes its transaction fail a condition with the
// given error.
func openDynamoDB(t *testing.T) (store driver.Driver, failCondition func(error) work) {
	t.Helper()
	proxy := dynamo.NewProxy(t)
	client := dynamodb.New(dynamodb.Options{BaseEndpoint: &proxy.URL, Region: dynamo.Region, Credentials: aws.AnonymousCredentials{}})
	store, err := idemdynamodb.New(client, proxy.CreateTable(t))
	testenv.Must(t, err)

	check := types.TransactWriteItem{ConditionCheck: &types.ConditionCheck{
		TableName: aws.String(proxy.CreateTableFrom(t, dynamo.PlainTableDefinition)), ConditionExpression: aws.String("attribute_exists(id)"),
		Key: map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: "nobody"}},
	}}
	return store, func(failure error) work {
		return func(ctx context.Context) error { return idemdynamodb.Write(ctx, check, failure) }
	}
}

func TestFailedConditionLooksLikeAReturnedErrorInEveryTransport(t *testing.T) { //nolint:tparallel // the emulator takes one request at a time
	t.Parallel()
	store, failCondition := openDynamoDB(t)
	op := newOperation(t, store)
	ownErrors := map[string]error{
		"gRPC":    status.Error(codes.FailedPrecondition, "insufficient funds"),
		"Connect": connect.NewError(connect.CodeFailedPrecondition, errFunds),
		"asynq":   fmt.Errorf("%w: %w", errFunds, asynq.SkipRetry),
	}

	eachTransport(t, func(t *testing.T, name string, via transport) {
		t.Helper()
		compare := func(failure error) {
			want := via(t, op, func(context.Context) error { return failure })
			got := via(t, op, failCondition(failure))
			if got != want || strings.Contains(got, "paid") {
				t.Errorf("%#v:\nthe failed condition gave %s\nreturning its error gave  %s", failure, got, want)
			}
		}
		compare(idem.Permanent(errFunds))
		compare(errFunds)
		compare(idem.Transient(errFunds))
		if own := ownErrors[name]; own != nil {
			compare(own)
		}
	})
}

func TestFailedConditionReachesTheRendererIfTheHandlerCannotReturnErrors(t *testing.T) {
	t.Parallel()
	store, failCondition := openDynamoDB(t)
	op := newOperation(t, store)
	plainHandler := func(protect middleware, fn work) http.Handler {
		return protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = pay(r.Context(), w, fn) }))
	}

	want := overHTTP(inPlainHTTP, withRenderer)(t, op, func(context.Context) error { return idem.Permanent(errFunds) })
	for name, route := range map[string]router{"http.Handler": plainHandler, "gin": inGin()} {
		if got := overHTTP(route, withRenderer)(t, op, failCondition(idem.Permanent(errFunds))); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

// checkFailedCommit compares each transport's response with testdata/failed-commits.txt, which was
// recorded before transports knew about declined commits. fn receives the number of its run.
func checkFailedCommit(t *testing.T, fault string, op *idem.Operation, fn func(ctx context.Context, run int) error) {
	t.Helper()
	recorded, err := os.ReadFile("testdata/failed-commits.txt")
	testenv.Must(t, err)

	eachTransport(t, func(t *testing.T, name string, via transport) {
		t.Helper()
		runs := 0
		response := via(t, op, func(ctx context.Context) error {
			runs++
			return fn(ctx, runs)
		})
		// A small request without a key must be rerun after a conflict, just as one with a key is.
		if fault == "PostgreSQL conflict" || fault == "MongoDB abort" {
			name = strings.TrimSuffix(name, " without a key")
		}
		if line := fmt.Sprintf("%s | %s | %d runs | %s\n", fault, name, runs, response); !strings.Contains(string(recorded), line) {
			t.Errorf("this response wasn't recorded: %s", line)
		}
	})
}

func TestFailedSQLCommitIsNotTakenForADecline(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.Postgres)
	table := testenv.UniqueName()
	_, err := db.Exec(fmt.Sprintf(`
		CREATE TABLE %[1]s (fault text, n int UNIQUE DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO %[1]s VALUES ('', 1);
		CREATE FUNCTION %[1]s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF NEW.fault = 'conflict' THEN RAISE serialization_failure; END IF;
			RETURN NULL;
		END $$;
		CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON %[1]s INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION %[1]s()`, table))
	testenv.Must(t, err)
	t.Cleanup(func() {
		testenv.Must(t, testenv.ErrorOf(db.Exec(fmt.Sprintf("DROP TABLE %[1]s; DROP FUNCTION %[1]s", table))))
	})
	insert := func(ctx context.Context, fault string, n any) error {
		tx, _ := idemsql.Tx(ctx)
		return testenv.ErrorOf(tx.ExecContext(ctx, "INSERT INTO "+table+" VALUES ($1, $2)", fault, n))
	}

	op := newOperation(t, store)
	checkFailedCommit(t, "PostgreSQL deferred constraint", op, func(ctx context.Context, _ int) error { return insert(ctx, "", 1) })
	checkFailedCommit(t, "PostgreSQL conflict", op, func(ctx context.Context, run int) error {
		if run == 1 {
			return insert(ctx, "conflict", nil)
		}
		return insert(ctx, "", nil)
	})
}

func TestFailedMongoDBCommitIsNotTakenForADecline(t *testing.T) {
	t.Parallel()
	var db *mongo.Database
	var abortNext atomic.Bool
	monitor := &event.CommandMonitor{Started: func(_ context.Context, e *event.CommandStartedEvent) {
		if e.CommandName == "commitTransaction" && abortNext.Swap(false) { // ends only this commit's own session
			db.Client().Database("admin").RunCommand(t.Context(), bson.M{"killSessions": bson.A{e.Command.Lookup("lsid")}})
		}
	}}
	db = mongotest.Connect(t, testenv.Backend(t, testenv.Mongo), options.Client().SetMonitor(monitor))
	entries := mongotest.Create(t, db, mongotest.Name(t, db))

	op := newOperation(t, mongotest.Store(t, db, mongotest.Name(t, db)))
	checkFailedCommit(t, "MongoDB abort", op, func(ctx context.Context, run int) error {
		abortNext.Store(run == 1)
		return testenv.ErrorOf(entries.InsertOne(ctx, bson.D{}))
	})
}
