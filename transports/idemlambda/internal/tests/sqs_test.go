package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemqueue"
)

const (
	standardQueue = "arn:aws:sqs:us-east-1:123456789012:orders"
	fifoQueue     = standardQueue + ".fifo"
)

// messagesOf returns a message for each name. The name is its ID and its key, and the first letter
// is its group.
func messagesOf(queue string, names ...string) (messages []events.SQSMessage) {
	for _, name := range names {
		messages = append(messages, events.SQSMessage{
			MessageId: name, Body: strconv.Quote(name), EventSourceARN: queue, Attributes: map[string]string{"MessageGroupId": name[:1]},
		})
	}
	return messages
}

// consumer is an event source mapping and its function.
type consumer struct {
	deliveries int // maxReceiveCount
	timeout    time.Duration
	handle     func(context.Context, string) error
}

// wantDeadLetters delivers the messages until they're deleted or run out of deliveries.
func (f *function) wantDeadLetters(c consumer, messages []events.SQSMessage, want ...string) {
	f.t.Helper()
	handle, err := idemqueue.Handler(f.op, "pay", ownKey, c.handle)
	testenv.Must(f.t, err)
	handler, err := idemlambda.SQS(f.op, handle, idemlambda.WithBatchItemFailures())
	testenv.Must(f.t, err)

	for delivery := 1; delivery <= c.deliveries; delivery++ {
		for _, m := range messages {
			m.Attributes["ApproximateReceiveCount"] = strconv.Itoa(delivery)
		}
		response, err := invoke(f.t, handler, events.SQSEvent{Records: messages}, c.timeout)
		testenv.Must(f.t, err)
		messages = slices.DeleteFunc(messages, func(m events.SQSMessage) bool {
			return !slices.Contains(response.BatchItemFailures, events.SQSBatchItemFailure{ItemIdentifier: m.MessageId})
		})
	}

	var got []string
	for _, m := range messages {
		got = append(got, m.MessageId)
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("got the dead letters %q, want %q; the log has %q", got, want, f.log.Lines())
	}
}

func TestFailingMessageIsKeptAndHoldsUpOnlyItsFIFOGroup(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(context.Context) error{
		"decline": func(context.Context) error { return errDeclined },
		"outage":  func(context.Context) error { return idem.Transient(io.EOF) },
		"hang":    func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"panic":   func(context.Context) error { panic("a bug") },
	} {
		for _, g := range guarantees {
			t.Run(fmt.Sprint(name, "/", g), func(t *testing.T) {
				t.Parallel()
				for queue, want := range map[string][]string{standardQueue: {"a1"}, fifoQueue: {"a1", "a2", "a3"}} {
					simulate(t, g, func(f *function) {
						c := consumer{deliveries: 3, timeout: time.Minute, handle: func(ctx context.Context, name string) error {
							if name == "a1" {
								return fail(ctx)
							}
							return f.work(ctx, name, time.Second)
						}}
						f.wantDeadLetters(c, messagesOf(queue, "a1", "b1", "a2", "c1", "b2", "a3"), want...)
						if queue == fifoQueue {
							f.wantLog("an earlier message of their group failed", "[a2 a3]")
						}
					})
				}
			})
		}
	}
}

func TestGroupsRunConcurrentlyExceptUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	names := make([]string, 40)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	for g, want := range map[idem.Guarantee]time.Duration{idem.AtMostOnce: 2 * time.Second, idem.ExactlyOnce: 40 * time.Second} {
		simulate(t, g, func(f *function) {
			c := consumer{deliveries: 1, timeout: time.Hour, handle: func(ctx context.Context, name string) error { return f.work(ctx, name, time.Second) }}
			began := time.Now()
			f.wantDeadLetters(c, messagesOf(standardQueue, names...))
			if took := time.Since(began).Truncate(time.Second); took != want {
				f.t.Errorf("%v: the batch took %v, want %v", g, took, want)
			}
		})
	}
}

// Under AtMostOnce, a run that is cut off would become a dead letter.
func TestLongBatchStaysInOrderAndCutsOffNoRun(t *testing.T) {
	t.Parallel()
	for _, runTime := range []time.Duration{700 * time.Millisecond, 1300 * time.Millisecond, 1999 * time.Millisecond} {
		simulate(t, idem.AtMostOnce, func(f *function) {
			names := []string{"a1", "a2", "a3", "a4", "a5", "a6"}
			c := consumer{deliveries: 3, timeout: 7 * time.Second, handle: func(ctx context.Context, name string) error { return f.work(ctx, name, runTime) }}
			f.wantDeadLetters(c, messagesOf(fifoQueue, names...))
			f.wantEffects(names...)
			f.wantLog("WARN", "too little time was left")
		})
	}
}

func copiesOf(name string) []events.SQSMessage {
	messages := messagesOf(standardQueue, name, name)
	messages[1].MessageId = "copy"
	return messages
}

func TestCopyWaitsForTheOriginalInsteadOfUsingUpADelivery(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtMostOnce, func(f *function) {
		c := consumer{deliveries: 1, timeout: time.Minute, handle: func(ctx context.Context, name string) error { return f.work(ctx, name, 2*time.Second) }}
		f.wantDeadLetters(c, copiesOf("a"))
		f.wantEffects("a")
	})
}

func TestCopyThatWaitedDoesNotStartInTheSecondHalf(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtLeastOnce, func(f *function) {
		var runs atomic.Int32
		f.wantDeadLetters(consumer{deliveries: 1, timeout: 13 * time.Second, handle: func(context.Context, string) error {
			runs.Add(1)
			time.Sleep(6 * time.Second)
			return idem.Transient(io.EOF)
		}}, copiesOf("a"), "a", "copy")
		if runs.Load() != 1 {
			f.t.Errorf("got %d runs, want 1", runs.Load())
		}
	})
}

func TestFirstFailureOfAMessageIsLogged(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtLeastOnce, func(f *function) {
		c := consumer{deliveries: 1, timeout: time.Minute, handle: func(context.Context, string) error { return errors.New("the bank is down") }}
		f.wantDeadLetters(c, messagesOf(standardQueue, "payment"), "payment")
		f.wantLog("payment", "the bank is down")
	})
}

func TestUnreadableMessageIsLoggedAndKept(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtLeastOnce, func(f *function) {
		messages := messagesOf(standardQueue, "cut off", "empty", "null", "number", "valid")
		for i, body := range []string{`"abc`, "", "null", "7"} {
			messages[i].Body = body
		}
		c := consumer{deliveries: 2, timeout: time.Minute, handle: func(ctx context.Context, name string) error { return f.work(ctx, name, 0) }}
		f.wantDeadLetters(c, messages, "cut off", "empty", "null", "number")
		f.wantEffects("valid")
		f.wantLog("cut off", "is unreadable")
	})
}

func TestHandlerCanTakeTheWholeMessage(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtLeastOnce, func(f *function) {
		record := func(ctx context.Context, body string) idemqueue.Decision {
			return idemqueue.Decision{Action: idemqueue.Ack, Err: f.work(ctx, body, 0)}
		}
		byValue, err := idemlambda.SQS(f.op, func(ctx context.Context, m events.SQSMessage) idemqueue.Decision { return record(ctx, m.Body) },
			idemlambda.WithBatchItemFailures())
		testenv.Must(f.t, err)
		byPointer, err := idemlambda.SQS(f.op, func(ctx context.Context, m *events.SQSMessage) idemqueue.Decision { return record(ctx, m.Body) },
			idemlambda.WithBatchItemFailures())
		testenv.Must(f.t, err)

		batch := events.SQSEvent{Records: []events.SQSMessage{{MessageId: "1", Body: "not JSON"}}}
		testenv.Must(f.t, testenv.ErrorOf(byValue(f.t.Context(), batch)))
		testenv.Must(f.t, testenv.ErrorOf(byPointer(f.t.Context(), batch)))
		f.wantEffects("not JSON", "not JSON")
	})
}

func TestEventOfAnotherTriggerIsAnError(t *testing.T) {
	t.Parallel()
	simulate(t, idem.AtLeastOnce, func(f *function) {
		handler, err := idemlambda.SQS(f.op, func(context.Context, string) idemqueue.Decision { return idemqueue.Decision{Action: idemqueue.Ack} },
			idemlambda.WithBatchItemFailures())
		testenv.Must(f.t, err)
		for _, records := range [][]events.SQSMessage{nil, {{EventSource: "aws:sns"}}} {
			if _, err := invoke(f.t, handler, events.SQSEvent{Records: records}, time.Minute); !errors.Is(err, idem.ErrConfig) {
				f.t.Errorf("%v: got %v, want ErrConfig", records, err)
			}
		}
	})
}
