package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"go.uber.org/goleak"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemwatermill"
)

// By default, Watermill's Deduplicator starts a goroutine that cannot be stopped.
func TestMain(m *testing.M) {
	leaks.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/ThreeDotsLabs/watermill/message/router/middleware.(*mapExpiringKeyRepository).cleanOutLoop"))
}

func orderMessage(key string) *message.Message {
	m := message.NewMessage("uuid-"+key, []byte("order "+key))
	if key != "" {
		m.Metadata.Set("key", key)
	}
	return m
}

var errBroken = errors.New("broken")

// named returns the message context that a router creates for a handler with this name.
func named(t *testing.T, name string) context.Context {
	t.Helper()
	bus := gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, watermill.NopLogger{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	testenv.Must(t, err)
	var ctx context.Context
	router.AddConsumerHandler(name, "names", bus, func(m *message.Message) error {
		ctx = context.WithoutCancel(m.Context()) //nolint:fatcontext // this happens only once
		return nil
	})
	over := make(chan error, 1)
	go func() { over <- router.Run(context.Background()) }()
	<-router.Running()
	testenv.Must(t, bus.Publish("names", message.NewMessage("1", nil)))
	testenv.Must(t, errors.Join(router.Close(), bus.Close(), <-over))
	return ctx
}

// handler is a protected handler that counts its runs and returns the result of the function in its
// field end.
type handler struct {
	handle message.HandlerFunc
	runs   int
	end    func(m *message.Message) ([]*message.Message, error)
}

func protect(t *testing.T, op *idem.Operation, opts ...idem.WrapOption) *handler {
	t.Helper()
	once, err := idemwatermill.Middleware(op, idemwatermill.Metadata("key"), append(opts, idem.WithInputFingerprint("Payload"))...)
	testenv.Must(t, err)
	h := &handler{end: func(*message.Message) ([]*message.Message, error) { return nil, nil }}
	handle := once(func(m *message.Message) ([]*message.Message, error) { h.runs++; return h.end(m) })
	ctx := named(t, "charge")
	h.handle = func(m *message.Message) ([]*message.Message, error) { m.SetContext(ctx); return handle(m) }
	return h
}

func (h *handler) wants(t *testing.T, m *message.Message, failure error, runs int) []*message.Message {
	t.Helper()
	out, err := h.handle(m)
	if !errors.Is(err, failure) || (err == nil) != (failure == nil) || h.runs != runs {
		t.Errorf("got %v after %d runs, want %v after %d runs", err, h.runs, failure, runs)
	}
	return out
}

func TestFailedMessageRunsAgainAndFinishedMessageDoesNot(t *testing.T) {
	t.Parallel()
	h := protect(t, stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce))
	h.end = func(*message.Message) ([]*message.Message, error) { return nil, errBroken }
	h.wants(t, orderMessage("k"), errBroken, 1)
	h.wants(t, orderMessage("k"), errBroken, 2)
	h.end = func(*message.Message) ([]*message.Message, error) { return nil, nil }
	h.wants(t, orderMessage("k"), nil, 3)
	h.wants(t, orderMessage("k"), nil, 3)
}

func TestDuplicateReturnsTheSameMessages(t *testing.T) {
	t.Parallel()
	h := protect(t, stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce))
	h.end = func(m *message.Message) ([]*message.Message, error) {
		one, two := message.NewMessage("receipt-1", append([]byte("of "), m.Payload...)), message.NewMessage("empty", nil)
		one.Metadata.Set("key", "receipt")
		return []*message.Message{one, two}, nil
	}
	for range 2 {
		out := h.wants(t, orderMessage("k"), nil, 1)
		if len(out) != 2 || out[0].UUID != "receipt-1" || out[0].Metadata.Get("key") != "receipt" || string(out[0].Payload) != "of order k" ||
			out[1].UUID != "empty" || len(out[1].Payload) != 0 || !out[0].Ack() {
			t.Errorf("got %v, want the two messages of the first run", out)
		}
	}
}

func TestMessageWithoutAKeyOrWithAReusedKeyIsADeadLetter(t *testing.T) {
	t.Parallel()
	h := protect(t, stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idem.WithInputFingerprint("Payload"))
	h.wants(t, orderMessage("k"), nil, 1)
	h.wants(t, orderMessage("k"), nil, 1)
	other := orderMessage("k")
	other.Payload = []byte("another order")
	for reason, m := range map[error]*message.Message{idem.ErrMismatch: other, idem.ErrInvalidKey: orderMessage("")} {
		if _, err := h.handle(m); !errors.Is(err, reason) || !idemwatermill.IsDeadLetter(fmt.Errorf("wrapped: %w", err)) {
			t.Errorf("got %v, want a dead letter because of %v", err, reason)
		}
	}
	if idemwatermill.IsDeadLetter(errBroken) || idemwatermill.IsDeadLetter(nil) {
		t.Error("IsDeadLetter returns true for any error")
	}
}

func TestFailedMessageIsADeadLetterUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	h := protect(t, stores.Operation(t, "orders", stores.Memory(t), idem.AtMostOnce))
	h.end = func(*message.Message) ([]*message.Message, error) { return nil, context.DeadlineExceeded }
	if _, err := h.handle(orderMessage("k")); !idemwatermill.IsDeadLetter(err) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a dead letter with the handler's error", err)
	}

	// If the poison queue can't publish the message, it's delivered again.
	h.wants(t, orderMessage("k"), idem.ErrOutcomeUnknown, 1)
	if _, err := h.handle(orderMessage("k")); !idemwatermill.IsDeadLetter(err) {
		t.Errorf("got %v for the redelivery, want a dead letter", err)
	}
}

func TestDuplicateWaitsForAMessageInProgress(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	slow, patient, hasty := protect(t, op), protect(t, op), protect(t, op, idem.WithWait(0))
	entered, leave := make(chan struct{}), make(chan struct{})
	slow.end = func(*message.Message) ([]*message.Message, error) { close(entered); <-leave; return nil, nil }
	var wg sync.WaitGroup
	wg.Go(func() { slow.wants(t, orderMessage("k"), nil, 1) })
	<-entered
	hasty.wants(t, orderMessage("k"), idem.ErrInProgress, 0)
	close(leave)
	patient.wants(t, orderMessage("k"), nil, 0)
	wg.Wait()
}

func TestMessageIsKeptUntilTheStoreAnswers(t *testing.T) {
	t.Parallel()
	protect(t, stores.Operation(t, "orders", outage.Of(stores.Memory(t), 2), idem.AtLeastOnce)).wants(t, orderMessage("k"), nil, 1)
}

func TestHandlerGetsItsTransactionFromTheMessage(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.SQLite)
	db.MustExec("CREATE TABLE effects (id TEXT)")
	h := protect(t, stores.Operation(t, "orders", store, idem.ExactlyOnce))
	h.end = func(m *message.Message) ([]*message.Message, error) {
		tx, ok := idemsql.Tx(m.Context())
		if !ok {
			t.Fatal("the context of the message contains no transaction")
		}
		if _, err := tx.ExecContext(m.Context(), "INSERT INTO effects (id) VALUES (?)", m.UUID); err != nil || h.runs == 1 {
			return nil, errors.Join(errBroken, err)
		}
		return nil, nil
	}
	m := orderMessage("k")
	h.wants(t, m, errBroken, 1)
	if _, left := idemsql.Tx(m.Context()); left {
		t.Error("after the run, the message still has the context of the run")
	}
	h.wants(t, m, nil, 2)
	h.wants(t, m, nil, 2)
	var n int
	testenv.Must(t, db.Get(&n, "SELECT count(*) FROM effects"))
	if n != 1 {
		t.Errorf("got %d effects, want 1", n)
	}
}

func TestTwoHandlersOfOneTopicDoNotShareKeys(t *testing.T) {
	t.Parallel()
	once, err := idemwatermill.Middleware(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idemwatermill.UUID,
		idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	for _, name := range []string{"charge", "ship"} {
		runs := 0
		handle := once(func(*message.Message) ([]*message.Message, error) { runs++; return nil, nil })
		ctx := named(t, name)
		for range 2 {
			m := orderMessage("k")
			m.SetContext(ctx)
			if _, err := handle(m); err != nil || runs != 1 {
				t.Errorf("%s: got %v after %d runs, want one run", name, err, runs)
			}
		}
	}
}

func TestMessageWithoutARouterIsRefused(t *testing.T) {
	t.Parallel()
	once, err := idemwatermill.Middleware(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idemwatermill.UUID,
		idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	handle := once(func(*message.Message) ([]*message.Message, error) { t.Error("the handler ran"); return nil, nil })
	if _, err := handle(orderMessage("k")); !errors.Is(err, idem.ErrInvalidKey) || !strings.Contains(err.Error(), "add it to a message.Router") {
		t.Errorf("got %v, want idem.ErrInvalidKey with a hint about message.Router", err)
	}
}

func TestInvalidArgumentsAreRefused(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	for says, err := range map[string]error{
		"key function must not be nil": testenv.ErrorOf(idemwatermill.Middleware(op, nil)),
		"the operation is nil":         testenv.ErrorOf(idemwatermill.Middleware(nil, idemwatermill.UUID)),
		"did you mean": testenv.ErrorOf(idemwatermill.Middleware(op, idemwatermill.UUID, idem.WithWait(5),
			idem.WithInputFingerprint("Payload"))),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}

func TestUUIDIsOnlyUsedWithoutAKeyInTheMetadata(t *testing.T) {
	t.Parallel()
	key := idemqueue.FirstKey(idemwatermill.Metadata("key"), idemwatermill.UUID)
	for want, m := range map[string]*message.Message{"k": orderMessage("k"), "uuid-": orderMessage("")} {
		if got, err := key(m); got != want || err != nil {
			t.Errorf("got the key %q, %v, want %q", got, err, want)
		}
	}
}

// TestDeduplicatorLosesFailedMessagesAndIdemDoesNot runs both middlewares on the same messages.
// Some messages are published twice, and the handler fails at first for one message in a hundred.
func TestDeduplicatorLosesFailedMessagesAndIdemDoesNot(t *testing.T) {
	t.Parallel()
	const n = 2000
	bus := gochannel.NewGoChannel(gochannel.Config{BlockPublishUntilSubscriberAck: true}, watermill.NopLogger{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	testenv.Must(t, err)
	keys, err := middleware.NewMapExpiringKeyRepository(time.Hour)
	testenv.Must(t, err)
	dedup := &middleware.Deduplicator{
		KeyFactory: func(m *message.Message) (string, error) { return m.UUID, nil }, Repository: keys, Timeout: time.Minute,
	}
	once, err := idemwatermill.Middleware(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idemwatermill.UUID,
		idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	with := consume(router, bus, "idem", once)
	beside := consume(router, bus, "deduplicator", dedup.Middleware)
	over := make(chan error, 1)
	go func() { over <- router.Run(context.Background()) }()
	<-router.Running()
	published := 0
	for i := range n {
		for range 1 + i%10/9 {
			published++
			testenv.Must(t, bus.Publish("orders", message.NewMessage(strconv.Itoa(i), nil)))
		}
	}
	testenv.Must(t, router.Close())
	testenv.Must(t, bus.Close())
	testenv.Must(t, <-over)

	lostWith, againWith := with.count(n)
	lostBeside, againBeside := beside.count(n)
	t.Logf("%d messages, %d deliveries, %d failed at first: idem lost %d and ran %d twice, the Deduplicator lost %d and ran %d twice",
		n, published, with.failed, lostWith, againWith, lostBeside, againBeside)
	if lostWith != 0 || againWith != 0 || with.failed != n/100 {
		t.Error("idem lost messages or ran them twice")
	}
	if lostBeside != beside.failed || beside.failed != n/100 {
		t.Error("the Deduplicator has not lost the messages that docs/how-to/deploy-a-change.md mentions")
	}
}

// effects counts how many times each message had its effect.
type effects struct {
	mu     sync.Mutex
	done   map[string]int
	tried  map[string]bool
	failed int
}

func consume(router *message.Router, bus *gochannel.GoChannel, name string, m message.HandlerMiddleware) *effects {
	e := &effects{done: map[string]int{}, tried: map[string]bool{}}
	router.AddConsumerHandler(name, "orders", bus, func(m *message.Message) error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if i, _ := strconv.Atoi(m.UUID); i%100 == 50 && !e.tried[m.UUID] {
			e.tried[m.UUID] = true
			e.failed++
			return errBroken
		}
		e.done[m.UUID]++
		return nil
	}).AddMiddleware(m)
	return e
}

func (e *effects) count(n int) (lost, again int) {
	for i := range n {
		switch e.done[strconv.Itoa(i)] {
		case 0:
			lost++
		case 1:
		default:
			again++
		}
	}
	return lost, again
}
