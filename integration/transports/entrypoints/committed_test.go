package entrypoints_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// A commitEnding is a way in which a handler commits its enlisted transaction and leaves no result.
type commitEnding string

const (
	crashAfterCommit   commitEnding = "crash after the commit"
	failureAfterCommit commitEnding = "failure after the commit"
	lostCommitReply    commitEnding = "lost commit reply in a retry loop"
)

// What a sender sees when nobody responds. It's the same for every transport.
var noResponse = receipt{seen: "nothing", next: resends}

// commitExpectation lists what a sender sees for each of its deliveries, until it stops.
type commitExpectation struct {
	afterFailure   string // the first delivery, if the handler fails after its commit
	afterLostReply string // the first delivery, if the handler's retry loop misses the reply to its commit
	redelivery     string

	// givesUpAfterLostReply marks the exception that use-transactions.md describes. Enlist's
	// error is an ErrConfig, so the message becomes a dead letter, although it was paid. The test
	// then sends it again, as an operator would.
	givesUpAfterLostReply bool
}

func (c commitExpectation) deliveries(ending commitEnding) []receipt {
	first := noResponse
	switch ending {
	case crashAfterCommit:
	case failureAfterCommit:
		first = receipt{seen: c.afterFailure, next: resends}
	case lostCommitReply:
		first = receipt{seen: c.afterLostReply, next: resends}
		if c.givesUpAfterLostReply {
			first.next = stops
		}
	}
	return []receipt{first, {seen: c.redelivery, next: stops}}
}

type committingTransport struct {
	send sender
	want commitExpectation
}

// committingTransports has every transport that can use Enlist. Kafka, NATS, RabbitMQ, and Redis
// Streams only carry out the decision of a queue handler, so that row stands for them.
func committingTransports() map[string]committingTransport {
	const retryLater = "500 failed, Retry-After"
	rpcExpectation := commitExpectation{afterFailure: "DeadlineExceeded", afterLostReply: "Unavailable INTERRUPTED", redelivery: "AlreadyExists RESPONSE_OMITTED"}
	queueExpectation := func(redelivery string) commitExpectation {
		return commitExpectation{afterFailure: "retry", afterLostReply: "dead letter", redelivery: redelivery, givesUpAfterLostReply: true}
	}
	all := map[string]committingTransport{
		"gRPC":    {sendRPC(grpcClient), rpcExpectation},
		"Connect": {sendRPC(connectClient), rpcExpectation},
		"MCP":     {sendToolCall, commitExpectation{afterFailure: "error", afterLostReply: "interrupted", redelivery: "response_omitted"}},

		"queue handler": {sendMessage, queueExpectation("ack")},
		"queue batch":   {sendBatch, queueExpectation("ack")},
		"Asynq":         {sendAsynqTask, queueExpectation("ack")},
		"River":         {sendRiverJob, queueExpectation("ack")},
		// These would publish a result, and that was lost.
		"queue processor": {sendToProcessor, queueExpectation("dead letter")},
		"Watermill":       {sendWatermillMessage, queueExpectation("dead letter")},

		"event": {sendEvent, commitExpectation{afterFailure: "error", afterLostReply: "ErrConfig", redelivery: "nil", givesUpAfterLostReply: true}},

		"Lambda function URL": {sendRequest(overFunctionURL), commitExpectation{
			afterFailure: retryLater, afterLostReply: retryLater, redelivery: "409 response_omitted",
		}},
		"Lambda SQS": {sendSQSMessage, commitExpectation{afterFailure: "failed item", afterLostReply: "failed item", redelivery: "deleted"}},
		"Lambda invocation": {sendInvocation, commitExpectation{
			afterFailure: "error", afterLostReply: "ErrConfig", redelivery: "ErrResultOmitted", givesUpAfterLostReply: true,
		}},
	}

	for name, r := range routes {
		want := commitExpectation{afterFailure: retryLater, afterLostReply: retryLater, redelivery: "409 response_omitted"}
		if slices.Contains([]string{"gin", "echo 4", "echo 5", "Fiber 2", "Fiber 3"}, name) { // these render their handlers' errors
			want.afterFailure = "500"
			want.afterLostReply = "500"
		}
		all[name] = committingTransport{sendRequest(overRoute(r)), want}

		want.redelivery = "200 response_omitted"
		all["webhook behind "+name] = committingTransport{sendWebhook(r), want}
	}
	return all
}

func TestEverySenderKeepsItsKeyAndStopsAfterACommitWithoutAResult(t *testing.T) {
	t.Parallel()
	for name, transport := range committingTransports() {
		for _, ending := range []commitEnding{crashAfterCommit, failureAfterCommit, lostCommitReply} {
			t.Run(name+"/"+string(ending), func(t *testing.T) {
				t.Parallel()
				book := newOrderBook(t)
				first := deliverUntilCommit(t, transport.send, book, ending)
				second := transport.send(t, newEnlistingProcess(t, book), func(context.Context) error {
					t.Error("the handler ran again")
					return nil
				})

				if got, want := []receipt{first, second}, transport.want.deliveries(ending); !slices.Equal(got, want) {
					t.Errorf("got the deliveries %v, want %v", got, want)
				}
				testenv.Must(t, allstores.WantRows(book.store.DB(), "orders", 1))
			})
		}
	}
}

// newEnlistingProcess returns an operation that shares only the database with the others. Its lease
// never ends by itself.
func newEnlistingProcess(t *testing.T, book orderBook) *idem.Operation {
	t.Helper()
	op, err := idem.New("orders", book.store, idem.AtLeastOnce, idem.WithOwnTransaction(),
		idem.WithLeaseTTL(time.Hour), idem.WithMaxLease(time.Hour), idem.WithLogger(quiet))
	testenv.Must(t, err)
	return op
}

// deliverUntilCommit makes the first delivery, whose handler commits an order and then ends in the
// given way.
func deliverUntilCommit(t *testing.T, send sender, book orderBook, ending commitEnding) receipt {
	t.Helper()
	op := newEnlistingProcess(t, book)
	commit := func(ctx context.Context) error { return book.add(ctx, func(context.Context) error { return nil }) }

	switch ending {
	case failureAfterCommit:
		return send(t, op, func(ctx context.Context) error { return errors.Join(commit(ctx), errTimeout) })
	case lostCommitReply:
		return send(t, op, func(ctx context.Context) error {
			if err := commit(ctx); err != nil {
				t.Errorf("the first commit failed: %v", err)
			}
			return commit(ctx) // the loop saw a broken connection instead of the reply, so it tries again
		})
	case crashAfterCommit:
	}

	// To the store, a process that's frozen until the test ends looks the same as one that crashed.
	committed, thaw, ended := make(chan error, 1), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		send(t, op, func(ctx context.Context) error {
			committed <- commit(ctx)
			<-thaw
			return idem.Transient(io.ErrUnexpectedEOF)
		})
	}()
	t.Cleanup(func() {
		close(thaw)
		<-ended
	})
	select {
	case err := <-committed:
		testenv.Must(t, err)
	case <-ended:
		t.Fatal("the first delivery didn't reach the handler")
	}

	var table string
	db := book.store.DB()
	testenv.Must(t, db.Get(&table, "SELECT m.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE c.name = 'lease_end'"))
	db.MustExec("UPDATE " + table + " SET lease_end = claimed_at - 1 WHERE state = 1")
	return noResponse
}
