package idemdynamodb_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

func TestCallsThatWriteOneItemDebitOnceAndNeverOverdraw(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	tab.proxy.Inject(dynamo.Sometimes(3, dynamo.Conflict))
	checkContention(t, tab, 4)
}

// checkContention sends concurrent debits to one balance, which covers half of them. Two processes
// send each debit, and retry it until it succeeds or is declined.
func checkContention(t *testing.T, tab *table, debits int) {
	t.Helper()
	const maxCalls = 100
	account := attributes{"pk": text("account"), "sk": text("account")}
	funds := debits / 2
	testenv.Must(t, testenv.ErrorOf(tab.admin.PutItem(t.Context(), &dynamodb.PutItemInput{
		TableName: &tab.name, Item: attributes{"pk": account["pk"], "sk": account["sk"], "balance": number(int64(funds))},
	})))

	var runs, retries atomic.Int64
	pay := func(op *idem.Operation, key string) (err error) {
		for range maxCalls {
			err = idem.Do(t.Context(), key, func(ctx context.Context) error {
				runs.Add(1)
				return errors.Join(tab.writeEffect(ctx, key), idemdynamodb.Write(ctx, types.TransactWriteItem{Update: &types.Update{
					TableName: &tab.name, Key: account, ExpressionAttributeValues: attributes{":one": number(1)},
					UpdateExpression: aws.String("SET balance = balance - :one"), ConditionExpression: aws.String("balance >= :one"),
				}}, ErrInsufficientFunds))
			}, idem.On(op), idem.WithWait(time.Minute))
			if e := new(idem.Error); !errors.As(err, &e) || !e.Retryable() {
				break
			}
			retries.Add(1)
			wait.Sleep(t.Context(), 100*time.Millisecond)
		}
		return err
	}

	processes := []*idem.Operation{newOperation(t, tab.open(t), idem.ExactlyOnce), newOperation(t, tab.open(t), idem.ExactlyOnce)}
	results := make([][2]error, debits)
	began := time.Now()
	var wg sync.WaitGroup
	for i := range debits {
		for p, op := range processes {
			wg.Go(func() { results[i][p] = pay(op, fmt.Sprint("debit-", i)) })
		}
	}
	wg.Wait()
	t.Logf("%d debits, each sent twice, took %v, with %d runs and %d retryable errors", debits, time.Since(began), runs.Load(), retries.Load())

	paid := 0
	for i, errs := range results {
		key := fmt.Sprint("debit-", i)
		switch {
		case errs[0] == nil && errs[1] == nil:
			paid++
			tab.wantEffects(t, key, 1)
		case errors.Is(errs[0], ErrInsufficientFunds) && errors.Is(errs[1], ErrInsufficientFunds):
			tab.wantEffects(t, key, 0)
		default:
			t.Errorf("%s returned %v, want two successes or two declines", key, errs)
		}
	}
	left, err := tab.admin.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: &tab.name, Key: account, ConsistentRead: aws.Bool(true)})
	testenv.Must(t, err)
	if balance := left.Item["balance"].(*types.AttributeValueMemberN).Value; balance != "0" || paid != funds {
		t.Errorf("%d debits succeeded and left a balance of %s, want %d and 0", paid, balance, funds)
	}
}
