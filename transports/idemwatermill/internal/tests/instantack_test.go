package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemwatermill"
)

// deliverBehindInstantAck sends one order through a router, and returns the error from the given
// middleware. That middleware starts once the subscriber reacts to the Ack, which is sooner than a
// real store would respond.
func deliverBehindInstantAck(t *testing.T, handle message.NoPublishHandlerFunc, inner ...message.HandlerMiddleware) error {
	t.Helper()
	bus := gochannel.NewGoChannel(gochannel.Config{}, watermill.NopLogger{})
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	testenv.Must(t, err)
	result := make(chan error, 1)
	router.AddMiddleware(middleware.InstantAck, func(next message.HandlerFunc) message.HandlerFunc {
		return func(m *message.Message) ([]*message.Message, error) {
			<-m.Context().Done()
			out, err := next(m)
			result <- err
			return out, err
		}
	})
	router.AddMiddleware(inner...)
	router.AddConsumerHandler("charge", "orders", bus, handle)

	over := make(chan error, 1)
	go func() { over <- router.Run(t.Context()) }()
	<-router.Running()
	testenv.Must(t, bus.Publish("orders", orderMessage("k")))
	err = <-result
	testenv.Must(t, errors.Join(router.Close(), bus.Close(), <-over))
	return err
}

func middlewareOn(t *testing.T, store driver.Driver, g idem.Guarantee) (message.HandlerMiddleware, *testenv.Log) {
	t.Helper()
	log := new(testenv.Log)
	once, err := idemwatermill.Middleware(stores.Operation(t, "orders", store, g, idem.WithLogger(log.Logger())), idemwatermill.UUID,
		idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	return once, log
}

func withoutIdem(next message.HandlerFunc) message.HandlerFunc { return next }

func detachContext(next message.HandlerFunc) message.HandlerFunc {
	return func(m *message.Message) ([]*message.Message, error) {
		m.SetContext(context.WithoutCancel(m.Context()))
		return next(m)
	}
}

func TestMessageBehindInstantAckWaitsForTheStoreUntilItsDeadline(t *testing.T) {
	t.Parallel()
	for timeout, want := range map[time.Duration]struct{ runs, deadLetters int }{time.Hour: {1, 0}, time.Second: {0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			once, log := middlewareOn(t, outage.Of(stores.Memory(t), 20), idem.AtLeastOnce) // for over a minute
			runs := 0
			err := deliverBehindInstantAck(t, func(m *message.Message) error {
				runs++
				return m.Context().Err()
			}, middleware.Timeout(timeout), once)
			if runs != want.runs {
				t.Errorf("with a timeout of %v, got %d runs and the error %v, want %d runs", timeout, runs, err, want.runs)
			}
			log.WantLines(t, want.deadLetters, "idem: dead letter")
			time.Sleep(time.Hour) // let idem give up on releasing the refused claims
		})
	}
}

func TestOnlyAFinalFailureBehindInstantAckGoesToThePoisonQueue(t *testing.T) {
	t.Parallel()
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		for failure, want := range map[error]bool{idem.Permanent(errBroken): true, errBroken: g == idem.AtMostOnce} {
			once, log := middlewareOn(t, allstores.Open(t, testenv.SQLite), g)
			err := deliverBehindInstantAck(t, func(*message.Message) error { return failure }, detachContext, once)
			if got := idemwatermill.IsDeadLetter(err); got != want {
				t.Errorf("%v: got IsDeadLetter(%v) = %t, want %t", g, err, got, want)
			}
			log.WantLines(t, 1, "idem: dead letter")
		}
	}
}

func TestRetryBehindInstantAckNeedsADetachedContext(t *testing.T) {
	t.Parallel()
	once, log := middlewareOn(t, stores.Memory(t), idem.AtLeastOnce)
	retry := middleware.Retry{MaxRetries: 2}.Middleware
	for name, protection := range map[string]message.HandlerMiddleware{"with idem": once, "without idem": withoutIdem} {
		runs := 0
		failOnce := func(*message.Message) error {
			runs++
			if runs == 1 {
				return errBroken
			}
			return nil
		}
		if err := deliverBehindInstantAck(t, failOnce, retry, protection); !errors.Is(err, context.Canceled) || runs != 0 {
			t.Errorf("%s: got %v after %d runs, want a cancellation and no run", name, err, runs)
		}
		if err := deliverBehindInstantAck(t, failOnce, detachContext, retry, protection); err != nil || runs != 2 {
			t.Errorf("%s, detached: got %v after %d runs, want a success after 2", name, err, runs)
		}
	}
	// idem can't know that Retry will try again.
	log.WantLines(t, 1, "idem: dead letter")
}

func TestNackBehindInstantAckCountsOnlyUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	for g, want := range map[idem.Guarantee]int{0: 2, idem.AtLeastOnce: 1, idem.AtMostOnce: 1, idem.ExactlyOnce: 2} { // 0: no middleware
		protection := withoutIdem
		if g != 0 {
			protection, _ = middlewareOn(t, allstores.Open(t, testenv.SQLite), g)
		}
		runs := 0
		for range 2 {
			testenv.Must(t, deliverBehindInstantAck(t, func(m *message.Message) error {
				runs++
				m.Nack()
				return nil
			}, detachContext, protection))
		}
		if runs != want {
			t.Errorf("%v: got %d runs for an order that was sent twice, want %d", g, runs, want)
		}
	}
}

func TestKeyFunctionsOutageBehindInstantAckMakesADeadLetter(t *testing.T) {
	t.Parallel()
	lookUp := func(*message.Message) (string, error) { return "", idem.Transient(errors.New("the registry is down")) }
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(new(testenv.Log).Logger()))
	once, err := idemwatermill.Middleware(op, lookUp, idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)

	err = deliverBehindInstantAck(t, func(*message.Message) error { return nil }, once)
	if !idemwatermill.IsDeadLetter(err) {
		t.Errorf("got %v, want a dead letter", err)
	}
}
