package tests_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

type message struct {
	Header, ID string
	Cents      int
}

func keyOf(m message) (string, error) { return m.Header, nil }

var byCents = idem.WithInputFingerprint("Cents")

// brokenIsStorable makes errBroken a failure that an operation can store. idem.Permanent would also
// make it a dead letter.
var brokenIsStorable = idem.WithClassifier(func(err error) idem.FailureKind {
	if errors.Is(err, errBroken) {
		return idem.KindDomain
	}
	return idem.KindUnknown
})

// consumer is a handler that counts its runs and returns the result of the function in its field
// end.
type consumer struct {
	handle func(context.Context, message) idemqueue.Decision
	runs   int
	end    func() error
}

func consume(t *testing.T, d driver.Driver, g idem.Guarantee, opts ...idem.WrapOption) *consumer {
	t.Helper()
	op, err := idem.New("orders", d, g)
	testenv.Must(t, err)
	return consumeOn(t, op, opts...)
}

func consumeOn(t *testing.T, op *idem.Operation, opts ...idem.WrapOption) *consumer {
	t.Helper()
	c := &consumer{end: func() error { return nil }}
	var err error
	c.handle, err = idemqueue.Handler(op, "charge", keyOf, func(context.Context, message) error { c.runs++; return c.end() }, append(opts, byCents)...)
	testenv.Must(t, err)
	return c
}

func (c *consumer) wants(t *testing.T, m message, a idemqueue.Action, runs int) idemqueue.Decision {
	t.Helper()
	d := c.handle(t.Context(), m)
	if d.Action != a || c.runs != runs {
		t.Errorf("got %+v after %d runs, want the action %v after %d runs", d, c.runs, a, runs)
	}
	return d
}

var errBroken = errors.New("broken")

func TestFailedMessageRunsAgainAndFinishedMessageIsAcknowledged(t *testing.T) {
	t.Parallel()
	for _, name := range []testenv.Name{stores.InMemory, testenv.SQLite} {
		for _, g := range allstores.Guarantees(name) {
			if g == idem.AtMostOnce { // a handler that has failed does not run again
				continue
			}
			c := consume(t, allstores.Open(t, name), g, brokenIsStorable)
			c.end = func() error { return errBroken } // a domain failure, which an operation stores by default
			if d := c.wants(t, message{Header: "k"}, idemqueue.Retry, 1); !errors.Is(d.Err, errBroken) {
				t.Errorf("got %v, want errBroken", d.Err)
			}
			c.wants(t, message{Header: "k"}, idemqueue.Retry, 2)
			c.end = func() error { return nil }
			c.wants(t, message{Header: "k"}, idemqueue.Ack, 3)
			c.wants(t, message{Header: "k"}, idemqueue.Ack, 3)
		}
	}
}

func TestMessageThatFailsBecauseOfABugIsADeadLetter(t *testing.T) {
	t.Parallel()
	bug := idem.WithClassifier(func(err error) idem.FailureKind {
		if errors.Is(err, errBroken) {
			return idem.KindBug
		}
		return idem.KindUnknown
	})
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		c := consume(t, allstores.Open(t, testenv.SQLite), g, bug)
		c.end = func() error { return errBroken }
		c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
		c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 2) // somebody has returned the message to the queue
		c.end = func() error { return errors.New("declined") }
		c.wants(t, message{Header: "k"}, idemqueue.Retry, 3)
		c.end = func() error { return &idem.Error{Reason: idem.ErrUnreadable} } // another version of the program may be able to read the nested outcome
		c.wants(t, message{Header: "k"}, idemqueue.Retry, 4)
	}
}

func TestHandlersOfOneOperationDoNotShareKeys(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	ran := map[string]int{}
	for _, name := range []string{"charge", "ship", "charge many", "ship many"} {
		does := func(context.Context, message) error { ran[name]++; return nil }
		one, err := idemqueue.Handler(op, name, keyOf, does, byCents)
		testenv.Must(t, err)
		if strings.HasSuffix(name, "many") {
			many, err := idemqueue.BatchHandler(op, name, keyOf, does, byCents)
			testenv.Must(t, err)
			one = func(ctx context.Context, m message) idemqueue.Decision { return many(ctx, []message{m})[0] }
		}
		for range 2 {
			if d := one(t.Context(), message{Header: "k"}); d.Action != idemqueue.Ack || ran[name] != 1 {
				t.Errorf("%s: got %v after %d runs, want one run", name, d, ran[name])
			}
		}
	}
}

func TestMessageInProgressIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
			d := stores.Memory(t)
			first, second := consume(t, d, g), consume(t, d, g)
			over := make(chan idemqueue.Decision)
			first.end = func() error { time.Sleep(time.Minute); return nil }
			go func() { over <- first.handle(context.Background(), message{Header: "k"}) }()
			synctest.Wait()
			if d := second.wants(t, message{Header: "k"}, idemqueue.Retry, 0); d.Delay <= 0 || d.Delay > idem.DefaultLeaseTTL {
				t.Errorf("the delay is %v, want at most the lease of the other consumer", d.Delay)
			}
			if d := <-over; d.Action != idemqueue.Ack {
				t.Errorf("got %+v, want the action Ack", d)
			}
			second.wants(t, message{Header: "k"}, idemqueue.Ack, 0)
		}
	})
}

func TestFailedMessageIsADeadLetterUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtMostOnce)
	c.end = func() error { return context.DeadlineExceeded }
	c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
	c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
	without := consume(t, stores.Memory(t), idem.AtMostOnce)
	without.wants(t, message{Header: "k"}, idemqueue.Ack, 1)
	without.wants(t, message{Header: "k"}, idemqueue.Ack, 1)
}

func TestMessageWithoutAKeyOrWithAReusedKeyIsADeadLetter(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtLeastOnce)
	c.wants(t, message{}, idemqueue.DeadLetter, 0)
	c.wants(t, message{Header: "k", Cents: 5}, idemqueue.Ack, 1)
	c.wants(t, message{Header: "k", Cents: 9}, idemqueue.DeadLetter, 1)
	c.wants(t, message{Header: "k", Cents: 5}, idemqueue.Ack, 1)
}

func TestMessageWithAStoredFailureIsADeadLetter(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtLeastOnce, brokenIsStorable, idem.WithFailurePolicy(idem.PolicyCache))
	c.end = func() error { return errBroken }
	c.handle(t.Context(), message{Header: "k"})
	c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
}

func TestFailurePolicyOfTheOperationHasPrecedence(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, brokenIsStorable, idem.WithFailurePolicy(idem.PolicyHold))
	runs := 0
	handle, err := idemqueue.Handler(op, "charge", keyOf, func(context.Context, message) error { runs++; return errBroken }, byCents)
	testenv.Must(t, err)
	for range 2 {
		handle(t.Context(), message{Header: "k"})
	}
	if runs != 1 {
		t.Errorf("got %d runs of a message with an unknown outcome, want 1", runs)
	}
}

// With PolicyHold, the outcome of a failed message is unknown until somebody records it.
func TestMessageWithAnUnknownOutcomeIsADeadLetter(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtLeastOnce, brokenIsStorable, idem.WithFailurePolicy(idem.PolicyHold))
	c.end = func() error { return errBroken }
	c.wants(t, message{Header: "k"}, idemqueue.Retry, 1)
	c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
}

func TestProcessorReturnsTheStoredResultOfADuplicate(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithMaxResultSize(100))
	runs := 0
	handle, err := idemqueue.Processor(op, "charge", keyOf, func(_ context.Context, m message) ([]string, error) {
		runs++
		return []string{strings.Repeat("x", m.Cents)}, nil
	}, byCents)
	testenv.Must(t, err)
	for range 2 {
		if out, d := handle(t.Context(), message{Header: "small", Cents: 5}); d.Action != idemqueue.Ack || len(out) != 1 || out[0] != "xxxxx" || runs != 1 {
			t.Errorf("got %q, %+v after %d runs, want the same result after one run", out, d, runs)
		}
	}
	if _, d := handle(t.Context(), message{Header: "large", Cents: 500}); d.Action != idemqueue.Ack {
		t.Errorf("got %+v, want the action Ack", d)
	}
	out, d := handle(t.Context(), message{Header: "large", Cents: 500})
	if d.Action != idemqueue.DeadLetter || !errors.Is(d.Err, idem.ErrResultOmitted) || out != nil || runs != 2 {
		t.Errorf("got %q, %+v after %d runs, want a dead letter, because the result was too large", out, d, runs)
	}
}

func TestBatchHandlerReturnsADecisionForEachMessage(t *testing.T) {
	t.Parallel()
	for _, name := range []testenv.Name{stores.InMemory, testenv.SQLite} {
		for _, g := range allstores.Guarantees(name) {
			op := stores.Operation(t, "orders", allstores.Open(t, name), g, brokenIsStorable)
			broken := true
			var runs atomic.Int64
			handle, err := idemqueue.BatchHandler(op, "charge", keyOf, func(_ context.Context, m message) error {
				runs.Add(1)
				if m.Cents == 13 && broken {
					return errBroken
				}
				return nil
			}, idem.WithInputFingerprint("Cents"))
			testenv.Must(t, err)
			batch := []message{{Header: "a"}, {Header: "b", Cents: 13}, {}, {Header: "a"}, {Header: "a", Cents: 9}}
			failed, again := idemqueue.Retry, idemqueue.Ack
			if g == idem.AtMostOnce { // the failure is stored
				failed, again = idemqueue.DeadLetter, idemqueue.DeadLetter
			}
			for _, want := range [][]idemqueue.Action{
				{idemqueue.Ack, failed, idemqueue.DeadLetter, idemqueue.Ack, idemqueue.DeadLetter},
				{idemqueue.Ack, again, idemqueue.DeadLetter, idemqueue.Ack, idemqueue.DeadLetter},
			} {
				for i, d := range handle(t.Context(), batch) {
					if d.Action != want[i] {
						t.Errorf("%s, %v, message %d: got %+v, want the action %v", name, g, i, d, want[i])
					}
				}
				broken = false
			}
			if want := map[bool]int64{true: 2, false: 3}[g == idem.AtMostOnce]; runs.Load() != want {
				t.Errorf("%s, %v: got %d runs, want %d", name, g, runs.Load(), want)
			}
		}
	}
}

func TestFirstKeyPrefersTheFirstFunction(t *testing.T) {
	t.Parallel()
	key := idemqueue.FirstKey(keyOf, func(m message) (string, error) {
		if m.ID == "" {
			return "", errBroken
		}
		return m.ID, nil
	})
	for want, m := range map[string]message{"h": {Header: "h", ID: "i"}, "i": {ID: "i"}} {
		if got, err := key(m); err != nil || got != want {
			t.Errorf("got the key %q, %v, want %q", got, err, want)
		}
	}
	if got, err := key(message{}); !errors.Is(err, errBroken) || got != "" {
		t.Errorf("got %v, %v, want errBroken and \"\"", got, err)
	}
}

func TestInvalidArgumentsAreRefused(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	fn := func(context.Context, message) error { return nil }
	for says, err := range map[string]error{
		": handler must not be nil":          testenv.ErrorOf(idemqueue.Handler[message](op, "charge", keyOf, nil)),
		"idemqueue: handler must not be nil": testenv.ErrorOf(idemqueue.BatchHandler[message](op, "charge", keyOf, nil)),
		"handler must not be nil":            testenv.ErrorOf(idemqueue.Processor[message, int](op, "charge", keyOf, nil)),
		"cannot store chan int": testenv.ErrorOf(idemqueue.Processor(op, "charge", keyOf, func(context.Context, message) (chan int, error) { return make(chan int), nil },
			byCents)),
		"the name is blank":                       testenv.ErrorOf(idemqueue.Handler(op, "", keyOf, fn, byCents)),
		"name is blank":                           testenv.ErrorOf(idemqueue.BatchHandler(op, "", keyOf, fn, byCents)),
		"the operation is nil":                    testenv.ErrorOf(idemqueue.Handler(nil, "charge", keyOf, fn)),
		"idemqueue: key function must not be nil": testenv.ErrorOf(idemqueue.BatchHandler(op, "charge", nil, fn, byCents)),
		"operation is nil":                        testenv.ErrorOf(idemqueue.BatchHandler(nil, "charge", keyOf, fn)),
		"use KeyOf":                               testenv.ErrorOf(idemqueue.Handler(op, "charge", nil, fn, byCents)),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}
