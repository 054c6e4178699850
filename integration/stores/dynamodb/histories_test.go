package dynamodb

import (
	"bytes"
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

func TestHistoriesKeepTheRulesOfDrivers(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it repeats TestHistoriesKeepTheRulesUnderFaults without the faults")
	checkHistories(t, dynamo.NewProxy(t))
}

func TestHistoriesKeepTheRulesUnderFaults(t *testing.T) {
	t.Parallel()
	proxy := dynamo.NewProxy(t)
	sometimes := dynamo.Sometimes(6, dynamo.Throttle, dynamo.Conflict, dynamo.FailBefore, dynamo.FailAfter, dynamo.LoseReply, dynamo.Repeat)

	// Check begins with sequential histories, in which no call may fail.
	var concurrent atomic.Bool
	proxy.Inject(func(r dynamo.Request) dynamo.Fault {
		if !concurrent.Load() && !writesConcurrentHistory(r) {
			return dynamo.NoFault
		}
		concurrent.Store(true)
		return sometimes(r)
	})

	checkHistories(t, proxy)
	if !concurrent.Load() {
		t.Error("no faults were injected")
	}
}

func writesConcurrentHistory(r dynamo.Request) bool {
	var put struct{ Item map[string]struct{ B []byte } }
	err := json.Unmarshal(r.Body, &put) //nolint:musttag // the fields have DynamoDB's names
	return err == nil && r.Operation == "PutItem" && !bytes.Contains(put.Item["key"].B, []byte("-step-"))
}

func checkHistories(t *testing.T, proxy *dynamo.Proxy) {
	t.Helper()
	table := proxy.CreateTable(t)
	client := dynamodb.New(dynamodb.Options{
		BaseEndpoint: &proxy.URL,
		Region:       dynamo.Region,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}, nil
		}),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			// This many faults could exhaust the retry quota, and the remaining histories would
			// then test few retries. The driver's own tests cover an exhausted quota.
			o.RateLimiter = ratelimit.None
			o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return time.Millisecond, nil })
		}),
	})
	open := func() driver.Driver {
		store, err := idemdynamodb.New(client, table, idemdynamodb.WithClockSkew(time.Millisecond))
		testenv.Must(t, err)
		return store
	}

	histories.Check(t, conformance.Harness{
		Open: func(testing.TB) driver.Driver { return open() },
		Peer: func(testing.TB, driver.Driver) driver.Driver { return open() },
	}, histories.Options{Histories: testenv.Size(15, 500), Parallel: 2})
}
