// Command lambda is an AWS Lambda function that tops up an account: it charges the customer,
// credits the balance, and sends a receipt. docs/how-to/run-on-aws-lambda.md explains Lambda's
// settings.
//
// Build it for the provided.al2023 runtime, and create one function for each trigger:
//
//	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 go build -tags lambda.norpc -o bootstrap .
//
// It reads these environment variables:
//
//   - TRIGGER is direct, http, sqs, or schedule. Have EventBridge invoke the last one every minute.
//   - IDEM_TABLE is the name of idem's table.
//   - ACCOUNTS_TABLE is the name of a table whose only key is the string "id".
//   - PROVIDER_URL is a service that accepts POST /charges and POST /receipts, and deduplicates them by
//     Idempotency-Key for at least 24 hours. GET /charges?key=KEY searches for a charge.
//
// Give each function's role access to idem's table, and dynamodb:UpdateItem on the accounts table.
// Verify doesn't check the accounts table, so a mistake there shows up only after the first charge.
//
// The schedule finishes a top-up whose caller gave up, so deploy it with any other trigger. Order IDs
// must be unique across customers, except over HTTP, where each AWS account has its own.
//
// Its DynamoDB driver is a preview that was tested against an emulator and not yet against AWS.
//
// The example hasn't run on AWS either. Its tests use an emulator of DynamoDB and SQS, and a mock
// of Lambda's Runtime API that freezes the process between invocations and kills it at the
// deadline. The tests kill or freeze an instance during each of a top-up's requests, and check that
// no charge, credit, or receipt is duplicated or lost. To run all of them from the repository's root:
//
//	IDEM_TEST_ALL=1 scripts/services run dynamodb -- go test -parallel=6 ./examples/lambda
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
)

func main() {
	handler, err := newHandler(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	lambda.Start(handler)
}

// newHandler returns the function to pass to lambda.Start, whose type depends on the trigger.
func newHandler(ctx context.Context) (any, error) {
	for _, name := range []string{"TRIGGER", "IDEM_TABLE", "ACCOUNTS_TABLE", "PROVIDER_URL"} {
		if os.Getenv(name) == "" {
			return nil, fmt.Errorf("set the %s environment variable; see the comment at the top of main.go", name)
		}
	}

	cfg, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return nil, err
	}
	store, err := idemdynamodb.New(dynamodb.NewFromConfig(cfg), os.Getenv("IDEM_TABLE"))
	if err != nil {
		return nil, err
	}
	s := &service{store: store, accountsTable: os.Getenv("ACCOUNTS_TABLE"), providerURL: os.Getenv("PROVIDER_URL")}
	if err := s.createOperations(ctx); err != nil {
		return nil, err
	}

	switch trigger := os.Getenv("TRIGGER"); trigger {
	case "direct":
		return s.directHandler()
	case "http":
		return s.httpHandler()
	case "sqs":
		return s.sqsHandler()
	case "schedule":
		return s.scheduleHandler()
	default:
		return nil, fmt.Errorf("invalid TRIGGER %q; must be direct, http, sqs, or schedule", trigger)
	}
}
