package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/differential"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

// keyedCall uses idem with a key, either around the body or before it.
type keyedCall func(ctx context.Context, key string, body differential.Body) error

// position is where a call is made: outside any transaction, in the application's, or in another
// ExactlyOnce call.
type position string

const (
	outermost position = "outermost"
	joined    position = "joined"
	nested    position = "nested"
)

var allPositions = []position{outermost, joined, nested}

// enter runs the body at a position.
func (b *bank) enter(p position, body differential.Body) error {
	ctx := b.t.Context()
	switch p {
	case joined:
		tx, err := b.store.DB().BeginTxx(ctx, &sql.TxOptions{Isolation: b.Level})
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		if err := body(b.store.Join(ctx, tx)); err != nil {
			return err
		}
		return tx.Commit()
	case nested:
		return idem.Do(ctx, newID(), body, idem.On(b.operation("requests", b.store, idem.ExactlyOnce)))
	default:
		return body(ctx)
	}
}

func (b *bank) operation(alias idem.Alias, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	b.t.Helper()
	return stores.Operation(b.t, alias, store, g, append(opts, idem.WithLogger(b.log.Logger()))...)
}

func (b *bank) payments() *idem.Operation { return b.operation("payments", b.store, idem.ExactlyOnce) }

func (b *bank) ownTransactions() *idem.Operation {
	return b.operation("payments", b.store, idem.AtLeastOnce, idem.WithOwnTransaction())
}

// enlisting returns a call whose function begins, enlists, and commits the body's transaction.
func (b *bank) enlisting(call keyedCall) keyedCall {
	return func(ctx context.Context, key string, body differential.Body) error {
		return call(ctx, key, func(ctx context.Context) error {
			return b.inEnlistedTx(ctx, func(ctx context.Context, _ *sql.Tx) error { return body(ctx) })
		})
	}
}

// plain makes no call to idem. It uses Join only to put the transaction in the context.
func (b *bank) plain() differential.Way {
	return differential.Way{Name: "plain", Run: func(_ string, body differential.Body) error { return b.enter(joined, body) }}
}

// ways returns every way in which idem can own, join, or enlist a transaction.
func (b *bank) ways() []differential.Way {
	return slices.Concat(b.newKeyWays(), b.usedKeyWays(), b.olderRecordWays())
}

func (b *bank) newKeyWays() []differential.Way {
	b.t.Helper()
	payments := b.payments()
	saga := callOn(b.operation("sagas", b.store, idem.AtLeastOnce))
	step := func(ctx context.Context, _ string, body differential.Body) error {
		_, err := idem.StepOn(ctx, payments, "withdraw", func(ctx context.Context) (int, error) { return 0, body(ctx) })
		return err
	}
	stepOfSaga := func(ctx context.Context, key string, body differential.Body) error {
		return saga(ctx, key, func(ctx context.Context) error { return step(ctx, key, body) })
	}

	return slices.Concat(
		b.waysAt(allPositions, "call", nil, callOn(payments)),
		b.waysAt(allPositions, "wrapped function", nil, b.wrapped(payments)),
		b.waysAt(allPositions, "call with a tombstone", nil, callOn(b.operation("payments", b.store, idem.ExactlyOnce, idem.WithTombstone(time.Hour)))),
		b.waysAt(allPositions, "call that reads first", nil, callOn(b.operation("payments", b.newStore(idemsql.WithReadFirst()), idem.ExactlyOnce))),
		b.waysAt([]position{joined, nested}, "code after a call", nil, beforeBody(callOn(payments))),
		b.waysAt([]position{nested}, "step", nil, step),
		b.waysAt([]position{outermost}, "step of a saga", nil, stepOfSaga),
		b.waysAt([]position{outermost}, "HTTP request", nil, b.serveHTTP(payments, true)),
		b.waysAt([]position{outermost}, "HTTP request without a key", nil, b.serveHTTP(payments, false)),
		b.waysAt([]position{outermost}, "batch of messages", nil, b.consumeBatch(payments)),
		b.waysAt([]position{outermost}, "call that enlists", nil, b.enlisting(callOn(b.ownTransactions()))),
		b.waysAt([]position{outermost}, "HTTP request that enlists", nil, b.enlisting(b.serveHTTP(b.ownTransactions(), true))),
		b.waysAt([]position{outermost}, "HTTP request without a key that enlists", nil, b.enlisting(b.serveHTTP(b.ownTransactions(), false))),
	)
}

// usedKeyWays returns the ways in which a call meets other records, or starts work in the
// background.
func (b *bank) usedKeyWays() []differential.Way {
	b.t.Helper()
	ctx, payments := b.t.Context(), b.payments()
	complete := func(key string) error { return idem.Do(ctx, key, useTx, idem.On(payments)) }
	expire := func(key string) error { return errors.Join(complete(key), b.age(key, 48*time.Hour)) }
	forget := func(key string) error { return errors.Join(complete(key), payments.Forget(ctx, key)) }
	releaseOtherRequest := func(key string) error {
		leased := b.operation("payments", b.store, idem.AtLeastOnce)
		err := idem.Do(ctx, key, func(context.Context) error { return idem.Transient(errEffect) }, idem.On(leased), idem.WithFingerprint("other"))
		if !errors.Is(err, errEffect) {
			return fmt.Errorf("got %w, want the function's error", err)
		}
		return b.age(key, driver.FenceMemory+time.Minute)
	}
	failOnce := func(key string) error {
		err := b.enlisting(callOn(b.ownTransactions()))(ctx, key, func(context.Context) error { return errEffect })
		if !errors.Is(err, errEffect) {
			return fmt.Errorf("got %w, want the function's error", err)
		}
		return nil
	}
	emails, enqueue := b.jobs()
	storeJob := func(key string) error { // a joined job waits for Resume, so its record doesn't change during the race
		return b.enter(joined, func(ctx context.Context) error { return enqueue(ctx, key, nil) })
	}
	finishJob := func(key string) error { return errors.Join(enqueue(ctx, key, nil), emails.Drain(ctx)) }
	expireJob := func(key string) error { return errors.Join(finishJob(key), b.age(key, 48*time.Hour)) }
	forgetJob := func(key string) error {
		return errors.Join(finishJob(key), emails.Forget(ctx, key, idem.WithScope("send")))
	}
	failingCall := func(ctx context.Context, key string, _ differential.Body) error {
		err := idem.Do(ctx, key, func(context.Context) error { return errEffect }, idem.On(payments))
		if errors.Is(err, errEffect) {
			return nil
		}
		return fmt.Errorf("got %w, want the function's error", err)
	}
	inTx := []position{joined, nested}

	return slices.Concat(
		b.waysAt(allPositions, "call of an expired key", expire, callOn(payments)),
		b.waysAt(allPositions, "call of a forgotten key", forget, callOn(payments)),
		b.waysAt(allPositions, "call of a key that another request released", releaseOtherRequest, callOn(payments, idem.WithFingerprint("this"))),
		b.waysAt(allPositions, "call that sweeps", nil, callOn(b.operation("payments", b.newStore(idemsql.WithSweep(1)), idem.ExactlyOnce))),
		b.waysAt([]position{outermost}, "call that enlists after a failure", failOnce, b.enlisting(callOn(b.ownTransactions()))),
		b.waysAt(allPositions, "call after a failure in an own transaction", failOnce, callOn(payments)),
		b.waysAt(inTx, "code after a replay", complete, beforeBody(callOn(payments))),
		b.waysAt(inTx, "code after a job", nil, beforeBody(enqueue)),
		b.waysAt(inTx, "code after a duplicate job", storeJob, beforeBody(enqueue)),
		b.waysAt(inTx, "code after a finished job", finishJob, beforeBody(enqueue)),
		b.waysAt(inTx, "code after an expired job", expireJob, beforeBody(enqueue)),
		b.waysAt(inTx, "code after a forgotten job", forgetJob, beforeBody(enqueue)),
		b.waysAt(inTx, "code after a failed call", nil, beforeBody(failingCall)),
	)
}

// olderRecordWays returns the ways in which a call looks for the records of earlier versions.
func (b *bank) olderRecordWays() (ways []differential.Way) {
	b.t.Helper()
	for _, p := range allPositions {
		at := []position{p}
		for _, w := range slices.Concat(
			b.waysAt(at, "call with a former key", nil, callOn(b.payments(), withOldPrefix)),
			b.waysAt(at, "wrapped function with the first format", nil, b.wrapped(b.payments(), idem.WithFirstFormat(true))),
		) {
			w.ReadsBeforeClaim = p != outermost
			ways = append(ways, w)
		}
	}
	return ways
}

var withOldPrefix = idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return "old-" + key, scopes })

func (b *bank) waysAt(positions []position, name string, prepare func(key string) error, call keyedCall) (ways []differential.Way) {
	for _, p := range positions {
		ways = append(ways, differential.Way{Name: string(p) + " " + name, Prepare: prepare, Run: func(key string, body differential.Body) error {
			return b.enter(p, func(ctx context.Context) error { return call(ctx, key, body) })
		}})
	}
	return ways
}

// age moves a finished record into the past.
func (b *bank) age(key string, by time.Duration) error {
	db := b.store.DB()
	_, err := db.ExecContext(b.t.Context(), db.Rebind("UPDATE "+b.Prefix+" SET ended_at = ended_at - ? WHERE id = ?"), by.Microseconds(), []byte(key))
	return err
}

func useTx(ctx context.Context) error {
	if _, ok := idemsql.Tx(ctx); !ok {
		return errNoTx
	}
	return nil
}

func callOn(op *idem.Operation, opts ...idem.ExecuteOption) keyedCall {
	opts = slices.Concat(opts, []idem.ExecuteOption{idem.On(op)})
	return func(ctx context.Context, key string, body differential.Body) error {
		return idem.Do(ctx, key, body, opts...)
	}
}

// beforeBody makes a call that does nothing, and then runs the body in the surrounding transaction.
func beforeBody(call keyedCall) keyedCall {
	return func(ctx context.Context, key string, body differential.Body) error {
		if err := call(ctx, key, useTx); err != nil {
			return err
		}
		return body(ctx)
	}
}

type withdrawal struct {
	key  string
	body differential.Body
}

var withdrawalKey = idem.KeyOf(func(w withdrawal) string { return w.key })

func (b *bank) wrapped(op *idem.Operation, opts ...idem.WrapOption) keyedCall {
	b.t.Helper()
	withdraw, err := idem.Wrap(op, "withdraw", withdrawalKey, func(ctx context.Context, w withdrawal) (int, error) { return 0, w.body(ctx) }, append(opts, idem.WithoutFingerprint())...)
	testenv.Must(b.t, err)
	return func(ctx context.Context, key string, body differential.Body) error {
		_, err := withdraw(ctx, withdrawal{key, body})
		return err
	}
}

// jobs returns an operation, and a call that enqueues one of its jobs and ignores the body.
func (b *bank) jobs() (*idem.Operation, keyedCall) {
	b.t.Helper()
	emails := b.operation("emails", b.store, idem.AtLeastOnce)
	send, err := idem.Later(emails, "send", idem.KeyOf(func(key string) string { return key }), func(context.Context, string) error { return nil })
	testenv.Must(b.t, err)
	b.t.Cleanup(func() { testenv.Must(b.t, emails.Drain(context.WithoutCancel(b.t.Context()))) })
	return emails, func(ctx context.Context, key string, _ differential.Body) error { return send(ctx, key) }
}

func (b *bank) serveHTTP(op *idem.Operation, sendsKey bool) keyedCall {
	b.t.Helper()
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey(), idemhttp.WithLogger(b.log.Logger()))
	testenv.Must(b.t, err)
	return func(ctx context.Context, key string, body differential.Body) (err error) {
		r, w := httptest.NewRequestWithContext(ctx, http.MethodPost, "/withdrawals", http.NoBody), httptest.NewRecorder()
		if sendsKey {
			r.Header.Set("Idempotency-Key", key)
		}
		protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
			err = body(r.Context())
			return err
		})).ServeHTTP(w, r)
		if err == nil && w.Code != http.StatusOK {
			return fmt.Errorf("status %d: %s", w.Code, w.Body)
		}
		return err
	}
}

// consumeBatch delivers the withdrawal after another message of the same batch.
func (b *bank) consumeBatch(op *idem.Operation) keyedCall {
	b.t.Helper()
	handle, err := idemqueue.BatchHandler(op, "consume", withdrawalKey, func(ctx context.Context, w withdrawal) error { return w.body(ctx) },
		idem.WithoutFingerprint())
	testenv.Must(b.t, err)
	return func(ctx context.Context, key string, body differential.Body) error {
		if decision := handle(ctx, []withdrawal{{key + "-earlier", useTx}, {key, body}})[1]; decision.Action != idemqueue.Ack {
			return fmt.Errorf("the message wasn't acknowledged: %w", decision.Err)
		}
		return nil
	}
}
