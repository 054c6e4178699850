package idemdynamodb_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

const transferChild testenv.Child[transferTask] = "IDEM_TEST_TRANSFER"

func TestMain(m *testing.M) {
	transferChild.Main(transferInChild)
	m.Run()
}

type transferTask struct {
	Endpoint, Records, Accounts, Payee string
}

func transferInChild(task transferTask) error {
	store, err := idemdynamodb.New(dynamodb.New(emulatorOptions(task.Endpoint)), task.Records)
	if err != nil {
		return err
	}
	store.SetTxRequestTimeout(time.Hour) // a timeout would change which requests the child sends
	b, err := newBank(store, task.Accounts, new(sync.Map))
	if err != nil {
		return err
	}
	_, _ = b.transfer(context.Background(), task.Payee)
	time.Sleep(time.Hour) // until it's killed
	return nil
}

// bank pays one cent from the "source" account to each payee, and publishes an event about it.
type bank struct {
	accounts       string
	payments, jobs *idem.Operation
	publish        func(context.Context, string) error
}

func newBank(store *idemdynamodb.Store, accounts string, published *sync.Map) (b bank, err error) {
	opts := []idem.OperationOption{idem.WithRetention(3650 * day), idem.WithLogger(slog.New(slog.DiscardHandler))}
	b.accounts = accounts
	if b.payments, err = idem.New("payments", patient(store), idem.ExactlyOnce, opts...); err != nil {
		return b, err
	}
	if b.jobs, err = idem.New("jobs", patient(store), idem.AtLeastOnce, opts...); err != nil {
		return b, err
	}
	b.publish, err = idem.Later(b.jobs, "publish", ownKey, func(_ context.Context, payee string) error {
		published.Store(payee, true)
		return nil
	})
	return b, err
}

// transfer returns a receipt that differs for each run of the function.
func (b bank) transfer(ctx context.Context, payee string) (string, error) {
	return idem.Execute(ctx, payee, func(ctx context.Context) (string, error) {
		receipt := rand.Text()
		credit := types.TransactWriteItem{Update: &types.Update{
			TableName: &b.accounts, Key: attributes{"id": text(payee)},
			UpdateExpression:          aws.String("SET receipt = :receipt ADD balance :one"),
			ExpressionAttributeValues: attributes{":one": number(1), ":receipt": text(receipt)},
		}}
		return receipt, errors.Join(debit(ctx, b.accounts, "source", 1), idemdynamodb.Write(ctx, credit, nil), b.publish(ctx, payee))
	}, idem.On(b.payments))
}

// killAtRequest runs a transfer in a child process, and kills it with SIGKILL when it sends its nth
// request. If deliver is true, that request still reaches the table, at about the time that
// killAtRequest returns.
func killAtRequest(t *testing.T, task transferTask, n int32, deliver bool) {
	t.Helper()
	proxy := dynamo.NewProxy(t)
	task.Endpoint = proxy.URL
	reached, dead := make(chan struct{}), make(chan struct{})
	var sent atomic.Int32
	proxy.Inject(func(r dynamo.Request) dynamo.Fault {
		if strings.HasPrefix(r.Operation, "Describe") { // the first call verifies the table
			return dynamo.NoFault
		}
		current := sent.Add(1)
		if current < n {
			return dynamo.NoFault
		}
		if current == n {
			close(reached)
		}
		<-dead
		if deliver {
			return dynamo.LoseReply
		}
		return dynamo.FailBefore
	})

	child := transferChild.Command(t, task)
	child.Stderr = os.Stderr
	testenv.Must(t, child.Start())
	go func() {
		_ = child.Wait()
		close(dead)
	}()
	select {
	case <-reached:
		testenv.Must(t, child.Process.Kill())
		<-dead
	case <-dead:
		t.Fatalf("the child exited after %d requests, want it to send %d", sent.Load(), n)
	}
}

// Each transfer begins in a process that is killed. Three duplicates then retry it, with a fault in
// the first attempt of every commit, and in one in four other requests.
func TestTransfersHappenOnceAndNeverOverdraw(t *testing.T) {
	t.Parallel()
	const (
		duplicates = 3
		killPoints = 4 // the hold, the job's hold, the commit, and then the job's claim or the rollback
	)
	transfers, funds := testenv.Size(16, 64), testenv.Size(12, 50)
	ctx := t.Context()
	tab := newTable(t)
	accounts := tab.proxy.CreateTableFrom(t, dynamo.PlainTableDefinition)
	source := attributes{"id": text("source"), "balance": number(int64(funds))}
	testenv.Must(t, testenv.ErrorOf(tab.admin.PutItem(ctx, &dynamodb.PutItemInput{TableName: &accounts, Item: source})))

	var published sync.Map
	var banks [duplicates]bank
	for i := range banks {
		var err error
		banks[i], err = newBank(tab.open(t), accounts, &published)
		testenv.Must(t, err)
		// Once the test moves the stores' clock away from the server's, Verify would refuse it.
		testenv.Must(t, errors.Join(banks[i].payments.Verify(ctx), banks[i].jobs.Verify(ctx)))
	}

	// Moving the clock ends the holds of dead processes, and also lets duplicates overtake runs
	// that are still alive.
	retryUntilFinal := func(b bank, payee string) string {
		for attempt := 1; ; attempt++ {
			receipt, err := b.transfer(ctx, payee)
			switch {
			case err == nil:
				return receipt
			case errors.Is(err, ErrInsufficientFunds):
				return ""
			case !errors.Is(err, idem.ErrInProgress) && !errors.Is(err, idem.ErrStore) && !errors.Is(err, idem.ErrOutcomeUnknown):
				t.Errorf("the transfer to %s returned %v, want a retryable error", payee, err)
				return ""
			}
			tab.advance(5 * time.Second / time.Duration(min(attempt, 10)))
		}
	}

	all := faults{dynamo.Throttle, dynamo.Conflict, dynamo.FailBefore, dynamo.FailAfter, dynamo.LoseReply, dynamo.Repeat}
	tab.proxy.Inject(func(r dynamo.Request) dynamo.Fault {
		if r.Operation == "TransactWriteItems" && !r.Retry {
			return dynamo.Sometimes(1, all...)(r)
		}
		return dynamo.Sometimes(4, all...)(r)
	})
	receipts := make([][duplicates]string, transfers)
	var callers sync.WaitGroup
	for i := range transfers {
		payee := strconv.Itoa(i)
		killAtRequest(t, transferTask{Records: tab.name, Accounts: accounts, Payee: payee}, int32(1+i/2%killPoints), i%2 == 0)
		for j, b := range banks {
			callers.Go(func() { receipts[i][j] = retryUntilFinal(b, payee) })
		}
		if i%3 == 1 { // up to three transfers compete for the balance, including for its last cent
			callers.Wait()
		}
	}
	callers.Wait()

	tab.proxy.Inject(nil)
	for _, b := range banks {
		testenv.Must(t, errors.Join(b.payments.Drain(ctx), b.jobs.Drain(ctx)))
	}
	tab.resumeAllJobs(t, banks[0].jobs)

	wantAccount := func(id string, want attributes) {
		got, err := tab.admin.GetItem(ctx, &dynamodb.GetItemInput{TableName: &accounts, Key: attributes{"id": text(id)}})
		testenv.Must(t, err)
		for _, name := range []string{"balance", "receipt"} {
			if !reflect.DeepEqual(got.Item[name], want[name]) {
				t.Errorf("account %s has the %s %v, want %v", id, name, got.Item[name], want[name])
			}
		}
	}
	wantAccount("source", attributes{"balance": number(0)})

	paid := 0
	for i, got := range receipts {
		payee, receipt := strconv.Itoa(i), got[0]
		if got != [duplicates]string{receipt, receipt, receipt} {
			t.Errorf("the duplicates for %s received %q, want the same receipt", payee, got)
		}
		if _, ok := published.Load(payee); ok != (receipt != "") {
			t.Errorf("the event for %s was published: %v, but its receipt is %q", payee, ok, receipt)
		}
		if receipt == "" {
			wantAccount(payee, nil)
			continue
		}
		paid++
		wantAccount(payee, attributes{"balance": number(1), "receipt": text(receipt)})
	}
	if paid != funds {
		t.Errorf("%d transfers were paid, want %d", paid, funds)
	}
}

func (tab *table) resumeAllJobs(t *testing.T, jobs *idem.Operation) {
	t.Helper()
	for len(tab.scan(t, dynamodb.ScanInput{FilterExpression: aws.String("attribute_exists(resume_at)")})) > 0 {
		tab.advance(time.Hour)
		if err := jobs.ResumeOnce(t.Context()); err != nil {
			t.Logf("ResumeOnce will be repeated: %v", err)
		}
	}
}
