//go:build unix

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

const maxReceiveCount = 5

// queue is an SQS queue in the emulator, with a redrive policy.
type queue struct {
	source, dead queueAddress
	fifo         bool
	oneGroup     bool // otherwise, each account has its own group
}

type queueAddress struct{ url, arn string }

type sqsMessage struct {
	MessageID         string
	ReceiptHandle     string
	Body              string
	Attributes        map[string]string
	MessageAttributes map[string]struct{ StringValue string }
}

func (m sqsMessage) account() string { return m.MessageAttributes["account"].StringValue }

type sqsResponse struct {
	QueueURL   string
	Attributes map[string]string
	Messages   []sqsMessage
}

func newQueue(t *testing.T, fifo bool) *queue {
	t.Helper()
	q := &queue{fifo: fifo}
	q.dead = q.create(t, dynamo.Object{})
	q.source = q.create(t, dynamo.Object{"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn": %q, "maxReceiveCount": %d}`, q.dead.arn, maxReceiveCount)})
	return q
}

func (q *queue) create(t *testing.T, attributes dynamo.Object) queueAddress {
	t.Helper()
	name := testenv.UniqueName()
	attributes["VisibilityTimeout"] = "3600" // consume ends it early
	if q.fifo {
		name += ".fifo"
		attributes["FifoQueue"] = "true"
	}
	url := callSQS(t, "CreateQueue", dynamo.Object{"QueueName": name, "Attributes": attributes}).QueueURL
	t.Cleanup(func() { callSQS(t, "DeleteQueue", dynamo.Object{"QueueUrl": url}) })
	described := callSQS(t, "GetQueueAttributes", dynamo.Object{"QueueUrl": url, "AttributeNames": []string{"QueueArn"}})
	return queueAddress{url, described.Attributes["QueueArn"]}
}

func (q *queue) send(t *testing.T, account, body string) {
	t.Helper()
	request := dynamo.Object{
		"QueueUrl": q.source.url, "MessageBody": body,
		"MessageAttributes": dynamo.Object{"account": dynamo.Object{"DataType": "String", "StringValue": account}},
	}
	if q.fifo {
		request["MessageGroupId"] = account
		request["MessageDeduplicationId"] = rand.Text()
	}
	if q.fifo && q.oneGroup {
		request["MessageGroupId"] = "all"
	}
	callSQS(t, "SendMessage", request)
}

// consume acts as an event source mapping with ReportBatchItemFailures until the queue is empty. It
// needs a simulated clock.
func (q *queue) consume(t *testing.T, function queueFunction) {
	t.Helper()
	for messages := q.source.receive(t); len(messages) > 0; messages = q.source.receive(t) {
		var batch events.SQSEvent
		for _, m := range messages {
			batch.Records = append(batch.Records, events.SQSMessage{MessageId: m.MessageID, Body: m.Body, Attributes: m.Attributes, EventSourceARN: q.source.arn})
		}
		ctx, cancel := context.WithTimeout(t.Context(), queueTimeout)
		response, err := function(ctx, batch)
		if err != nil || ctx.Err() != nil {
			t.Errorf("the invocation returned %v, and its context has the error %v, want a response in time", err, ctx.Err())
		}
		cancel()

		time.Sleep(visibilityTimeout)
		for _, m := range messages {
			if slices.Contains(response.BatchItemFailures, events.SQSBatchItemFailure{ItemIdentifier: m.MessageID}) {
				callSQS(t, "ChangeMessageVisibility", dynamo.Object{"QueueUrl": q.source.url, "ReceiptHandle": m.ReceiptHandle, "VisibilityTimeout": 0})
			} else {
				q.source.remove(t, m)
			}
		}
	}
}

func (q *queue) redrive(t *testing.T) {
	t.Helper()
	for _, m := range q.dead.receive(t) {
		q.send(t, m.account(), m.Body)
		q.dead.remove(t, m)
	}
}

// deadLetters returns the accounts whose messages are in the dead-letter queue.
func (q *queue) deadLetters(t *testing.T) (accounts []string) {
	t.Helper()
	for _, m := range q.dead.receive(t) {
		accounts = append(accounts, m.account())
	}
	return accounts
}

// receive returns all visible messages, as an event source mapping with a large batch size would.
func (a queueAddress) receive(t *testing.T) (messages []sqsMessage) {
	t.Helper()
	all := []string{"All"}
	for {
		got := callSQS(t, "ReceiveMessage", dynamo.Object{"QueueUrl": a.url, "MaxNumberOfMessages": 10, "AttributeNames": all, "MessageAttributeNames": all})
		if len(got.Messages) == 0 {
			return messages
		}
		messages = append(messages, got.Messages...)
	}
}

func (a queueAddress) remove(t *testing.T, m sqsMessage) {
	t.Helper()
	callSQS(t, "DeleteMessage", dynamo.Object{"QueueUrl": a.url, "ReceiptHandle": m.ReceiptHandle})
}

func callSQS(t *testing.T, operation string, input dynamo.Object) (output sqsResponse) {
	t.Helper()
	body, err := json.Marshal(input)
	testenv.Must(t, err)
	request, err := http.NewRequest(http.MethodPost, testenv.Backend(t, testenv.DynamoDB), bytes.NewReader(body))
	testenv.Must(t, err)
	request.Header.Set("Content-Type", "application/x-amz-json-1.0")
	request.Header.Set("X-Amz-Target", "AmazonSQS."+operation)
	request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=test/20260101/"+dynamo.Region+"/sqs/aws4_request, SignedHeaders=host, Signature=0")

	response, err := unpooledClient.Do(request)
	if err != nil {
		t.Fatalf("%s failed; if the emulator doesn't serve SQS, restart it with scripts/services: %v", operation, err)
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	testenv.Must(t, err)
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s returned status %d: %s", operation, response.StatusCode, body)
	}
	if len(body) > 0 {
		testenv.Must(t, json.Unmarshal(body, &output)) //nolint:musttag // the fields have SQS's names
	}
	return output
}
