package tests_test

import (
	"context"
	"errors"
	"fmt"
	"syscall"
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

func TestMessageThatReachesTheLimitIsADeadLetter(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		w := watch(t, allstores.Open(t, testenv.SQLite), g, idemqueue.WithMaxFailures(3))
		w.end = func() error { return errBroken }
		w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 1)
		w.wants(t, message{Header: "order-8"}, idemqueue.Retry, 2)
		w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 3)
		if d := w.wants(t, message{Header: "order-7"}, idemqueue.DeadLetter, 4); !errors.Is(d.Err, errBroken) {
			t.Errorf("got %v, want errBroken", d.Err)
		}
		w.wantsReports(t, idem.NoticeDeadLetter, 1, 1, "order-7", "WithMaxFailures(3)", "broken")

		w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 5) // somebody has returned it to its queue
		w.end = func() error { return nil }
		w.wants(t, message{Header: "order-7"}, idemqueue.Ack, 6)
	}
}

func TestTransientFailuresDoNotCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	errBusy := errors.New("busy")
	own := idem.WithClassifier(func(err error) idem.FailureKind {
		if errors.Is(err, errBusy) {
			return idem.KindInfrastructure
		}
		return idem.KindUnknown
	})

	c := consume(t, stores.Memory(t), idem.AtLeastOnce, own, idemqueue.WithMaxFailures(2))
	for i, err := range []error{
		errBroken, idem.Transient(errBroken), errBusy, context.DeadlineExceeded, fmt.Errorf("dial: %w", syscall.ECONNREFUSED),
		&idem.Error{Reason: idem.ErrInProgress},
	} {
		c.end = func() error { return err }
		c.wants(t, message{Header: "k"}, idemqueue.Retry, i+1)
	}
	c.end = func() error { return errBroken }
	c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, c.runs+1)
}

func TestUndeclaredErrorsCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		op := stores.Operation(t, "orders", allstores.Open(t, testenv.SQLite), g)
		c := &consumer{}
		var err error
		c.handle, err = idemqueue.Handler(op, "charge", keyOf, func(context.Context, message) error { c.runs++; return c.end() }, idemqueue.WithMaxFailures(2),
			byCents)
		testenv.Must(t, err)

		for i, err := range []error{errBroken, idem.Transient(errBroken), context.DeadlineExceeded} {
			c.end = func() error { return err }
			c.wants(t, message{Header: "k"}, idemqueue.Retry, i+1)
		}
		c.end = func() error { return errBroken }
		c.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 4)
	}
}

func TestOutageOfTheStoreDoesNotCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := consume(t, outage.Of(stores.Memory(t), 1000), idem.AtLeastOnce, idemqueue.WithMaxFailures(1))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if d := c.handle(ctx, message{Header: "k"}); d.Action != idemqueue.Retry {
			t.Errorf("got %+v, want Retry", d)
		}
	})
}

func TestInterruptedHandlerDoesNotCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtLeastOnce, idemqueue.WithMaxFailures(1))
	ctx, cancel := context.WithCancel(t.Context())
	c.end = func() error {
		cancel()
		return errBroken
	}
	if d := c.handle(ctx, message{Header: "k"}); d.Action != idemqueue.Retry {
		t.Errorf("got %+v, want Retry", d)
	}
}

func TestViolatedConstraintCountsTowardsTheLimit(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		constraint string
		ignored    bool
	}{
		"returned by the handler": {constraint: "UNIQUE"},
		"ignored by the handler":  {constraint: "UNIQUE", ignored: true},
		"found by the commit":     {constraint: "UNIQUE DEFERRABLE INITIALLY DEFERRED"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, db := allstores.SQL(t, testenv.Postgres)
			orders := testenv.UniqueName()
			db.MustExec("CREATE TABLE " + orders + " (id integer " + tc.constraint + ")")
			defer db.MustExec("DROP TABLE " + orders)
			db.MustExec("INSERT INTO " + orders + " VALUES (7)")

			op := stores.Operation(t, "orders", store, idem.ExactlyOnce)
			handle, err := idemqueue.Handler(op, "book", keyOf, func(ctx context.Context, _ message) error {
				tx, _ := idemsql.Tx(ctx)
				if _, err := tx.ExecContext(ctx, "INSERT INTO "+orders+" VALUES (7)"); !tc.ignored {
					return err
				}
				return nil
			}, idemqueue.WithMaxFailures(2), byCents)
			testenv.Must(t, err)

			for _, want := range []idemqueue.Action{idemqueue.Retry, idemqueue.DeadLetter} {
				if got := handle(t.Context(), message{Header: "order-7"}); got.Action != want {
					t.Errorf("got %+v, want %v", got, want)
				}
			}
		})
	}
}

func TestMessagesThatNobodyCanTellApartShareNoCount(t *testing.T) {
	t.Parallel()
	c := consume(t, stores.Memory(t), idem.AtLeastOnce, idemqueue.WithOptionalKey(), idemqueue.WithMaxFailures(2))
	c.end = func() error { return errBroken }
	for runs := range 3 {
		c.wants(t, message{Cents: runs}, idemqueue.Retry, runs+1)
	}
}

func TestLimitBelowOneIsRefused(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
	_, err := idemqueue.Handler(op, "book", keyOf, func(context.Context, message) error { return nil }, idemqueue.WithMaxFailures(0), byCents)
	if !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want idem.ErrConfig", err)
	}
}

func TestNestedOutcomeCountsTowardsTheLimitIfItIsUnknownForGood(t *testing.T) {
	t.Parallel()
	for final, want := range map[bool]idemqueue.Action{false: idemqueue.Retry, true: idemqueue.DeadLetter} {
		c := consume(t, stores.Memory(t), idem.AtLeastOnce, idemqueue.WithMaxFailures(2))
		c.end = func() error {
			return fmt.Errorf("charge: %w", &idem.Error{Reason: idem.ErrOutcomeUnknown, Final: final})
		}
		c.wants(t, message{Header: "k"}, idemqueue.Retry, 1)
		c.wants(t, message{Header: "k"}, want, 2)
	}
}
