package tests_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestMessageIsKeptUntilTheStoreAnswers(t *testing.T) {
	t.Parallel()
	for _, claims := range []int{1, 1000} { // a short outage, and one of more than an hour
		synctest.Test(t, func(t *testing.T) {
			c := consume(t, outage.Of(stores.Memory(t), claims), idem.AtLeastOnce)
			c.wants(t, message{Header: "k"}, idemqueue.Ack, 1)
		})
	}
}

func TestMessagesOfABatchAreKeptUntilTheStoreAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, err := idem.New("orders", outage.Of(stores.Memory(t), 50), idem.AtLeastOnce)
		testenv.Must(t, err)
		var mu sync.Mutex
		runs := map[string]int{}
		handle, err := idemqueue.BatchHandler(op, "charge", keyOf, func(_ context.Context, m message) error {
			mu.Lock()
			defer mu.Unlock()
			runs[m.Header]++
			return nil
		}, byCents)
		testenv.Must(t, err)
		for i, d := range handle(t.Context(), []message{{Header: "a"}, {}, {Header: "b"}}) {
			if want := map[bool]idemqueue.Action{true: idemqueue.DeadLetter, false: idemqueue.Ack}[i == 1]; d.Action != want {
				t.Errorf("message %d: %+v, want %v", i, d, want)
			}
		}
		if len(runs) != 2 || runs["a"] != 1 || runs["b"] != 1 {
			t.Errorf("got the runs %v, want one for each message", runs)
		}
	})
}

func TestLongOutageIsLoggedOnceForEachMessage(t *testing.T) { //nolint:paralleltest // it sets the default logger
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		c := consume(t, outage.Of(stores.Memory(t), 1000), idem.AtLeastOnce)
		c.wants(t, message{Header: "k"}, idemqueue.Ack, 1)
	})
	if n := strings.Count(log.String(), "store is unavailable; holding the message"); n != 1 {
		t.Errorf("the log mentions the outage %d times, want once: %s", n, log.String())
	}
}

func TestMessageWhoseCommitIsRefusedIsRetriedByTheBroker(t *testing.T) {
	t.Parallel()
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "q.db"))+"&_pragma=foreign_keys(1)")
	defer func() { _ = db.Close() }()
	db.MustExec("CREATE TABLE customers (id INTEGER PRIMARY KEY)")
	db.MustExec("CREATE TABLE orders (customer INTEGER REFERENCES customers DEFERRABLE INITIALLY DEFERRED)")
	store, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	op, err := idem.New("orders", store, idem.ExactlyOnce)
	testenv.Must(t, err)
	runs := 0
	order := idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (struct{}, error) {
		runs++
		_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (42)") // this customer does not exist
		return struct{}{}, err
	})
	fn := func(ctx context.Context, _ message) error { _, err := order(ctx); return err }
	one, err := idemqueue.Handler(op, "order", keyOf, fn, byCents)
	testenv.Must(t, err)
	many, err := idemqueue.BatchHandler(op, "orders", keyOf, fn, byCents)
	testenv.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends the test if the consumer wrongly keeps the message
	defer cancel()
	for _, d := range append(many(ctx, []message{{Header: "k"}}), one(ctx, message{Header: "k"})) {
		if d.Action != idemqueue.Retry || d.Err == nil {
			t.Errorf("got %+v, want the action Retry with an error", d)
		}
	}
	if runs != 2 {
		t.Errorf("got %d runs for two deliveries, want 2", runs)
	}
}

// If a consumer is stopped, it returns its messages to the broker. If the context has a deadline,
// the consumer returns them before that deadline.
func TestMessageIsReturnedBeforeTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := consume(t, outage.Of(stores.Memory(t), 1000), idem.AtLeastOnce)
		limited, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		d := c.handle(limited, message{Header: "k"})
		if d.Action != idemqueue.Retry || d.Delay == 0 || limited.Err() != nil || !errors.Is(d.Err, idem.ErrStore) {
			t.Errorf("got %+v, %v, want a retry after a delay, before the deadline", d, limited.Err())
		}
		stopped, stop := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, stop)
		if d := c.handle(stopped, message{Header: "k"}); d.Action != idemqueue.Retry || stopped.Err() == nil || c.runs != 0 {
			t.Errorf("got %+v, %v, want a retry when the consumer is stopped", d, stopped.Err())
		}
	})
}

// The handler fails because another call inside it has an unknown outcome. That does not mean that
// the message is done.
func TestUnknownOutcomeOfANestedCallIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	inner, err := idem.New("payments", stores.Memory(t), idem.AtMostOnce)
	testenv.Must(t, err)
	pay := func(ctx context.Context) error {
		return idem.Do(ctx, "pay-1", func(context.Context) error { return context.DeadlineExceeded }, idem.On(inner))
	}
	_ = pay(t.Context())
	for _, name := range []testenv.Name{stores.InMemory, testenv.SQLite} {
		for _, g := range allstores.Guarantees(name) {
			if g == idem.AtMostOnce { // a handler that has failed does not run again
				continue
			}
			c := consume(t, allstores.Open(t, name), g)
			c.end = func() error { return pay(t.Context()) }
			for runs := range 2 {
				if d := c.wants(t, message{Header: "k"}, idemqueue.Retry, runs+1); !errors.Is(d.Err, idem.ErrOutcomeUnknown) {
					t.Errorf("got %v, want idem.ErrOutcomeUnknown", d.Err)
				}
			}
		}
	}
}

func TestMessageWaitsForANestedCallInProgress(t *testing.T) {
	t.Parallel()
	inner, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce)
	testenv.Must(t, err)
	testenv.Must(t, idem.Do(t.Context(), "pay-1", func(context.Context) error {
		c := consume(t, stores.Memory(t), idem.AtLeastOnce)
		c.end = func() error {
			return idem.Do(context.Background(), "pay-1", func(context.Context) error { return nil }, idem.On(inner))
		}
		if d := c.wants(t, message{Header: "k"}, idemqueue.Retry, 1); d.Delay <= 0 || !errors.Is(d.Err, idem.ErrInProgress) {
			t.Errorf("got %+v, want a retry after the lease of the other call", d)
		}
		return nil
	}, idem.On(inner)))
}

// A second attempt would find an unknown outcome, and acknowledge the message.
func TestAtMostOnceHandlerThatFailsDuringAnOutageIsADeadLetter(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtMostOnce)
	c.end = func() error { return &idem.Error{Reason: idem.ErrStore} }
	c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
}

func TestKeepWaitsForAnotherConsumerButReturnsAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		first, second := consume(t, store, idem.AtLeastOnce), consume(t, store, idem.AtLeastOnce)
		first.end = func() error { time.Sleep(time.Minute); return errBroken }
		second.end = func() error { return errBroken }
		go first.handle(t.Context(), message{Header: "k"})
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if d := second.handle(idemqueue.Keep(ctx), message{Header: "k"}); d.Action != idemqueue.Retry || second.runs != 1 {
			t.Errorf("got %+v after %d runs, want Retry after 1", d, second.runs)
		}
	})
}
