package idemdynamodb_test

import (
	"context"
	"encoding/json"
	"flag"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go/middleware"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

var (
	onAWS    = flag.Bool("aws", false, "run TestOnAWS, which creates and deletes tables in the account of your AWS credentials")
	indexLag = flag.Duration("aws.index-lag", time.Second, "how long TestOnAWS waits before it reads an index")
)

// TestOnAWS runs concurrent debits of one item and the conformance suite on the real service. No
// proxy serializes its requests, so they can really conflict.
//
// Besides the store's own actions, it needs CreateTable, UpdateTimeToLive, and DeleteTable on
// tables whose names start with idem_test_. If you interrupt it, delete the remaining tables
// yourself. To run only the debits, pass -run=TestOnAWS/Contention.
func TestOnAWS(t *testing.T) { //nolint:paralleltest // see TestConformance
	if !*onAWS {
		t.Skip("it needs an AWS account and the -aws flag")
	}
	cfg, err := config.LoadDefaultConfig(t.Context())
	testenv.Must(t, err)
	admin := dynamodb.NewFromConfig(cfg)
	options := dynamodb.NewFromConfig(cfg, dynamodb.WithAPIOptions(delayIndexReads)).Options()

	newTableOnAWS := func(tb testing.TB) *table {
		tb.Helper()
		return &table{name: createTableOnAWS(tb, admin), options: options, admin: admin, clock: time.Now}
	}

	t.Run("Contention", func(t *testing.T) { checkContention(t, newTableOnAWS(t), 50) })
	conformance.Run(t, harness(newTableOnAWS))
}

func createTableOnAWS(tb testing.TB, client *dynamodb.Client) string {
	tb.Helper()
	ctx := tb.Context()
	name := "idem_" + testenv.UniqueName()
	definition := dynamodb.CreateTableInput{TableName: &name}
	testenv.Must(tb, json.Unmarshal([]byte(dynamo.TableDefinition), &definition))

	testenv.Must(tb, testenv.ErrorOf(client.CreateTable(ctx, &definition)))
	tb.Cleanup(func() {
		if _, err := client.DeleteTable(context.Background(), &dynamodb.DeleteTableInput{TableName: &name}); err != nil {
			tb.Errorf("delete the table %s yourself: %v", name, err)
		}
	})

	active := dynamodb.NewTableExistsWaiter(client, func(o *dynamodb.TableExistsWaiterOptions) { o.MinDelay = 2 * time.Second })
	testenv.Must(tb, active.Wait(ctx, &dynamodb.DescribeTableInput{TableName: &name}, 10*time.Minute))
	testenv.Must(tb, testenv.ErrorOf(client.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
		TableName: &name, TimeToLiveSpecification: &types.TimeToLiveSpecification{Enabled: aws.Bool(true), AttributeName: aws.String("ttl")},
	})))
	return name
}

// delayIndexReads lets an index catch up, because the suite expects to find a record as soon as
// it's written.
func delayIndexReads(stack *middleware.Stack) error {
	return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("delayIndexReads", func(
		ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler,
	) (middleware.InitializeOutput, middleware.Metadata, error) {
		query, isQuery := in.Parameters.(*dynamodb.QueryInput)
		scan, isScan := in.Parameters.(*dynamodb.ScanInput)
		if isQuery && query.IndexName != nil || isScan && scan.IndexName != nil {
			wait.Sleep(ctx, *indexLag)
		}
		return next.HandleInitialize(ctx, in)
	}), middleware.After)
}
