package tests_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestMessageWithoutAnOptionalKeyRunsAtEachDelivery(t *testing.T) {
	t.Parallel()
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		c := consume(t, allstores.Open(t, testenv.SQLite), g, idemqueue.WithOptionalKey())
		c.wants(t, message{}, idemqueue.Ack, 1)
		c.wants(t, message{}, idemqueue.Ack, 2)
		c.wants(t, message{Header: "k"}, idemqueue.Ack, 3)
		c.wants(t, message{Header: "k"}, idemqueue.Ack, 3)

		c.end = func() error { return errBroken }
		c.wants(t, message{}, idemqueue.Retry, 4)
		c.end = func() error { return idem.Permanent(errBroken) }
		c.wants(t, message{}, idemqueue.DeadLetter, 5)
	}
}

func TestMessageWithoutAnOptionalKeyHasStepsOrATransaction(t *testing.T) {
	t.Parallel()
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		op := stores.Operation(t, "orders", allstores.Open(t, testenv.SQLite), g)
		process, err := idemqueue.Processor(op, "charge", keyOf, func(ctx context.Context, _ message) (bool, error) {
			if _, ok := idemsql.Tx(ctx); ok {
				return g == idem.ExactlyOnce, nil
			}
			return idem.Step(ctx, "charge", func(context.Context) (bool, error) { return g != idem.ExactlyOnce, nil })
		}, idemqueue.WithOptionalKey(), byCents)
		testenv.Must(t, err)

		if ok, d := process(t.Context(), message{}); !ok || d.Action != idemqueue.Ack {
			t.Errorf("%v: got %v, %+v, want true and Ack", g, ok, d)
		}
	}
}

func TestMessageWhoseKeyFunctionFailsIsNotLetThrough(t *testing.T) {
	t.Parallel()
	handle, err := idemqueue.Handler(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), "charge",
		func(message) (string, error) { return "", errBroken }, func(context.Context, message) error { return nil }, idemqueue.WithOptionalKey(), byCents)
	testenv.Must(t, err)
	if d := handle(t.Context(), message{}); d.Action != idemqueue.DeadLetter || !errors.Is(d.Err, errBroken) {
		t.Errorf("got %+v, want a dead letter because of errBroken", d)
	}
}

func TestOnlyAMarkedOutageOfAKeyFunctionIsRedelivered(t *testing.T) {
	t.Parallel()
	down := fmt.Errorf("no schema: %w", context.DeadlineExceeded)
	var log testenv.Log
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtMostOnce, idem.WithLogger(log.Logger()))
	for keyErr, want := range map[error]idemqueue.Action{
		idem.Transient(down): idemqueue.Retry, down: idemqueue.DeadLetter, idem.Permanent(idem.Transient(down)): idemqueue.DeadLetter,
	} {
		handle, err := idemqueue.Handler(op, "charge", func(message) (string, error) { return "", keyErr },
			func(context.Context, message) error { t.Error("the handler ran without a key"); return nil }, idemqueue.WithOptionalKey(), byCents)
		testenv.Must(t, err)
		if d := handle(t.Context(), message{}); d.Action != want || !errors.Is(d.Err, down) {
			t.Errorf("got %+v, want the action %v because of %v", d, want, keyErr)
		}
	}
	log.WantLines(t, 3, "no schema")
}

func TestFirstKeyDoesNotChargeUnderAnotherKeyDuringAnOutage(t *testing.T) {
	t.Parallel()
	var lookupErr error
	key := idemqueue.FirstKey(func(message) (string, error) { return "order-7", lookupErr }, keyOf)
	c, m := new(consumer), message{Header: "k"}
	var err error
	c.handle, err = idemqueue.Handler(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), "charge", key,
		func(context.Context, message) error { c.runs++; return nil }, byCents)
	testenv.Must(t, err)

	c.wants(t, m, idemqueue.Ack, 1)
	lookupErr = idem.Transient(errBroken)
	c.wants(t, m, idemqueue.Retry, 1)
	lookupErr = nil
	c.wants(t, m, idemqueue.Ack, 1)

	lookupErr = errBroken
	if got, err := key(m); got != m.Header || err != nil {
		t.Errorf("got %q, %v after an unmarked error, want the next source's key", got, err)
	}
}

func TestBatchKeepsTheOrderWithinAGroup(t *testing.T) {
	t.Parallel()
	const ack, retry, dead = idemqueue.Ack, idemqueue.Retry, idemqueue.DeadLetter
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		var mu sync.Mutex
		booked := map[string][]string{}
		failures := map[string]error{"a2": errBroken, "b1": idem.Permanent(errBroken), "x1": errBroken}
		handle, err := idemqueue.BatchHandler(stores.Operation(t, "ledger", allstores.Open(t, testenv.SQLite), g), "book", keyOf,
			func(_ context.Context, m message) error {
				mu.Lock()
				defer mu.Unlock()
				if failures[m.Header] == nil {
					booked[m.ID] = append(booked[m.ID], m.Header)
				}
				return failures[m.Header]
			}, idemqueue.WithOrder(func(m message) string { return m.ID }), byCents)
		testenv.Must(t, err)

		batch := []message{
			{Header: "a1", ID: "ann"}, {Header: "b1", ID: "bob"}, {Header: "a2", ID: "ann"}, {Header: "x1"},
			{Header: "a3", ID: "ann"}, {Header: "b2", ID: "bob"}, {Header: "a4", ID: "ann"}, {Header: "x2"},
		}
		for _, want := range [][]idemqueue.Action{{ack, dead, retry, retry, retry, ack, retry, ack}, {ack, dead, ack, retry, ack, ack, ack, ack}} {
			for i, d := range handle(t.Context(), batch) {
				if d.Action != want[i] {
					t.Errorf("%v, %s: got %+v, want %v", g, batch[i].Header, d, want[i])
				}
			}
			delete(failures, "a2")
		}
		if got, want := booked["ann"], []string{"a1", "a2", "a3", "a4"}; !slices.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", g, got, want)
		}
	}
}

func TestOrderIsRefusedWhereItWouldBeIgnored(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	fn := func(context.Context, message) error { return nil }
	for name, err := range map[string]error{
		"no batch":     testenv.ErrorOf(idemqueue.Handler(op, "charge", keyOf, fn, idemqueue.WithOrder(func(m message) string { return m.ID }), byCents)),
		"another type": testenv.ErrorOf(idemqueue.BatchHandler(op, "charge", keyOf, fn, idemqueue.WithOrder(func(s string) string { return s }))),
		"nil":          testenv.ErrorOf(idemqueue.BatchHandler(op, "charge", keyOf, fn, idemqueue.WithOrder[message](nil))),
		"Wrap": testenv.ErrorOf(idem.Wrap(op, "charge", keyOf, func(context.Context, message) (int, error) { return 0, nil },
			idemqueue.WithOrder(func(m message) string { return m.ID }), idem.WithoutFingerprint())),
	} {
		if !errors.Is(err, idem.ErrConfig) {
			t.Errorf("%s: got %v, want ErrConfig", name, err)
		}
	}
}

func TestStopLetsAHandlerFinishWithinTheLimit(t *testing.T) {
	t.Parallel()
	const limit = 10 * time.Second
	for needs, want := range map[time.Duration]idemqueue.Action{limit - time.Second: idemqueue.Ack, time.Hour: idemqueue.DeadLetter} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(idemqueue.StopWithin(t.Context(), limit))
			handle, err := idemqueue.Handler(stores.Operation(t, "payouts", stores.Memory(t), idem.AtMostOnce), "pay", keyOf,
				func(ctx context.Context, _ message) error {
					stop()
					select {
					case <-ctx.Done():
					case <-time.After(needs):
					}
					return ctx.Err()
				}, byCents)
			testenv.Must(t, err)

			began := time.Now()
			if d := handle(ctx, message{Header: "k"}); d.Action != want || time.Since(began) != min(needs, limit) {
				t.Errorf("got %+v after %v, want %v after %v", d, time.Since(began), want, min(needs, limit))
			}
		})
	}
}

func TestStopReturnsAMessageThatHasNotBegunAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(idemqueue.StopWithin(t.Context(), time.Hour))
		time.AfterFunc(time.Minute, stop)
		began := time.Now()
		waiting := consume(t, outage.Of(stores.Memory(t), 1000), idem.AtMostOnce)
		late := consume(t, stores.Memory(t), idem.AtMostOnce)

		for _, c := range []*consumer{waiting, late} {
			if d := c.handle(ctx, message{Header: "k"}); d.Action != idemqueue.Retry || c.runs != 0 || time.Since(began) != time.Minute {
				t.Errorf("got %+v after %d runs and %v, want Retry without a run at the stop", d, c.runs, time.Since(began))
			}
		}
		late.wants(t, message{Header: "k"}, idemqueue.Ack, 1)
	})
}

func TestHandlerThatFinishesAfterAStopCanHandleOtherMessages(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(idemqueue.StopWithin(t.Context(), time.Hour))
	inner := consume(t, stores.Memory(t), idem.AtLeastOnce)
	handle, err := idemqueue.Handler(stores.Operation(t, "files", stores.Memory(t), idem.AtLeastOnce), "split", keyOf,
		func(ctx context.Context, m message) error {
			stop()
			return inner.handle(ctx, m).Err
		}, byCents)
	testenv.Must(t, err)
	if d := handle(ctx, message{Header: "k"}); d.Action != idemqueue.Ack || inner.runs != 1 {
		t.Errorf("got %+v after %d inner runs, want Ack after 1", d, inner.runs)
	}
}
