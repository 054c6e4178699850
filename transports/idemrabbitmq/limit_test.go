package idemrabbitmq_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemrabbitmq"
)

const deliveryLimit = 2

var errProviderDown = idem.Transient(errors.New("the provider is down"))

func savingInto(reasons *[]error) idemrabbitmq.DeadLetters {
	return idemrabbitmq.DeadLetters{DeliveryLimit: deliveryLimit, Save: func(ctx context.Context, _ amqp.Delivery, reason error) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		*reasons = append(*reasons, reason)
		return nil
	}}
}

func TestMessageOfAQuorumQueueIsHandledOrSavedButNeverBoth(t *testing.T) {
	t.Parallel()
	for name, settle := range settlers {
		for failures, wantSaved := range map[int]int{deliveryLimit: 0, deliveryLimit + 1: 1} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				ch, orders, exchanged := queues(t, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": deliveryLimit})
				publishOrder(t, ch, orders)
				runs, paid := 0, 0
				handle := quietHandler(t, idemrabbitmq.MessageID, func(context.Context, amqp.Delivery) error {
					runs++
					if runs <= failures {
						return errProviderDown
					}
					paid++
					return nil
				})

				var saved []error
				for range deliveryLimit + 1 {
					testenv.Must(t, settle(t.Context(), nextOrder(t, ch, orders), handle, savingInto(&saved)))
				}
				wantNoOrder(t, ch, orders)
				wantNoOrder(t, ch, exchanged) // the broker didn't give up on it
				if len(saved) != wantSaved || paid != 1-wantSaved {
					t.Errorf("after %d failures, got %d payments and the dead letters %v", failures, paid, saved)
				}
			})
		}
	}
}

func quietHandler[M any](t *testing.T, key idem.KeyFunc[M], fn func(context.Context, M) error) func(context.Context, M) idemqueue.Decision {
	t.Helper()
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	handle, err := idemqueue.Handler(op, "charge", key, fn, idem.WithoutFingerprint()) // M isn't always a delivery
	testenv.Must(t, err)
	return handle
}

// settlement records what a consumer told the broker.
type settlement string

func (s *settlement) Ack(uint64, bool) error { *s += "ack"; return nil }

func (s *settlement) Nack(tag uint64, _, requeue bool) error { return s.Reject(tag, requeue) }

func (s *settlement) Reject(_ uint64, requeue bool) error {
	*s += map[bool]settlement{true: "requeue", false: "reject"}[requeue]
	return nil
}

func lastDelivery(s *settlement) amqp.Delivery {
	return amqp.Delivery{Acknowledger: s, MessageId: "order-7", Redelivered: true, Headers: amqp.Table{"x-delivery-count": int64(deliveryLimit)}}
}

func TestLastDeliveryWaitsForItsKeyToFinishElsewhere(t *testing.T) {
	t.Parallel()
	for _, otherResult := range []error{nil, errProviderDown} {
		synctest.Test(t, func(t *testing.T) {
			paid := 0
			handleID := quietHandler(t, idem.KeyOf(func(id string) string { return id }), func(ctx context.Context, _ string) error {
				if attempt, _ := idem.FromContext(ctx); attempt.Number() == 1 {
					time.Sleep(10 * time.Minute)
					if otherResult != nil {
						return otherResult
					}
				}
				paid++
				return nil
			})
			var other sync.WaitGroup
			other.Go(func() { handleID(t.Context(), "order-7") })
			synctest.Wait()

			var (
				told  settlement
				saved []error
			)
			decoding := func(ctx context.Context, m amqp.Delivery) idemqueue.Decision { return handleID(ctx, m.MessageId) }
			testenv.Must(t, idemrabbitmq.Handle(t.Context(), lastDelivery(&told), decoding, savingInto(&saved)))
			other.Wait()
			if paid != 1 || len(saved) > 0 || told != "ack" {
				t.Errorf("the other run returned %v: got %d payments, the dead letters %v, and %q", otherResult, paid, saved, told)
			}
		})
	}
}

func TestLastDeliveryIsSavedAlthoughItsHandlerUsedUpItsTime(t *testing.T) {
	t.Parallel()
	for name, settle := range settlers {
		for ending, limit := range map[string]func(context.Context) (context.Context, context.CancelFunc){
			"deadline": func(ctx context.Context) (context.Context, context.CancelFunc) {
				return context.WithTimeout(ctx, time.Second)
			},
			"stop": func(ctx context.Context) (context.Context, context.CancelFunc) {
				ctx, stop := context.WithCancel(ctx)
				time.AfterFunc(time.Second, stop)
				return ctx, stop
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := limit(t.Context())
				defer cancel()
				handle := quietHandler(t, idemrabbitmq.MessageID, func(ctx context.Context, _ amqp.Delivery) error {
					<-ctx.Done()
					return ctx.Err()
				})

				var (
					told  settlement
					saved []error
				)
				testenv.Must(t, settle(ctx, lastDelivery(&told), handle, savingInto(&saved)))
				if len(saved) != 1 || told != "ack" {
					t.Errorf("%s after a %s: got the dead letters %v and %q, want one and an ack", name, ending, saved, told)
				}
			})
		}
	}
}

func TestLastDeliveryOutlastsItsDeadlineWhileSaveFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		recovers := time.Now().Add(10 * time.Minute)
		dead := idemrabbitmq.DeadLetters{DeliveryLimit: deliveryLimit, Save: func(context.Context, amqp.Delivery, error) error {
			if time.Now().Before(recovers) {
				return errors.New("the archive is down")
			}
			return nil
		}}

		var told settlement
		handle := failingHandler(t, idem.AtLeastOnce, errProviderDown, new(int))
		testenv.Must(t, idemrabbitmq.Handle(idemqueue.ContextWithLogger(ctx, slog.New(slog.DiscardHandler)), lastDelivery(&told), handle, dead))
		if told != "ack" || time.Now().Before(recovers) {
			t.Errorf("got %q with %v of the outage left, want an ack after it", told, time.Until(recovers))
		}
	})
}

func TestQueueWithoutAnExchangeMustStateItsDeliveryLimit(t *testing.T) {
	t.Parallel()
	save := savingInto(new([]error)).Save
	for name, settle := range settlers {
		for advice, dead := range map[string]idemrabbitmq.DeadLetters{
			"have no destination":                  {DeliveryLimit: deliveryLimit},
			"20 by default on RabbitMQ 4":          {Save: save},
			"invalid DeadLetters.DeliveryLimit -2": {Save: save, DeliveryLimit: -2},
		} {
			var told settlement
			err := settle(t.Context(), lastDelivery(&told), failingHandler(t, idem.AtLeastOnce, errProviderDown, new(int)), dead)
			testenv.WantMessage(t, err, advice)
			if !errors.Is(err, idem.ErrConfig) || told != "" {
				t.Errorf("%s: got %v and %q, want ErrConfig and an untouched message", name, err, told)
			}
		}
	}
}

// RabbitMQ can send a requeued message to a consumer that's unsubscribing, which never receives it
// but still uses up a delivery.
func TestStoppingConsumerHoldsAMessageThatHasOneDeliveryLeft(t *testing.T) {
	t.Parallel()
	for name, settle := range settlers {
		for left, wantHeld := range map[int]bool{1: true, 2: false} {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				time.AfterFunc(time.Millisecond, stop)
				var channel requeueCounter
				m := amqp.Delivery{
					Acknowledger: &channel, MessageId: "order-7", Redelivered: true, Headers: amqp.Table{"x-delivery-count": int64(deliveryLimit - left)},
				}
				var saved []error
				testenv.Must(t, settle(ctx, m, failingHandler(t, idem.AtLeastOnce, errProviderDown, new(int)), savingInto(&saved)))

				held := channel.requeues.Load() == 0
				time.Sleep(2 * time.Minute)
				if requeues := channel.requeues.Load(); held != wantHeld || requeues != 1 || len(saved) > 0 {
					t.Errorf("%s with %d left: held is %v, with %d requeues and the dead letters %v", name, left, held, requeues, saved)
				}
			})
		}
	}
}

func TestStopBeforeALastDeliveryIsSavedIsLoggedOnlyIfTheQueueDeletesIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hasExchange, saves bool
		wantLines          int
	}{
		"saved":       {saves: true},
		"no exchange": {wantLines: 1},
		"an exchange": {hasExchange: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log testenv.Log
			ctx, stop := context.WithCancel(idemqueue.ContextWithLogger(t.Context(), log.Logger()))
			defer stop()
			dead := idemrabbitmq.DeadLetters{Exchange: c.hasExchange, DeliveryLimit: deliveryLimit}
			dead.Save = func(ctx context.Context, _ amqp.Delivery, _ error) error {
				stop()
				if c.saves {
					return nil
				}
				select {
				case <-ctx.Done():
				case <-time.After(time.Hour):
					t.Errorf("%s: Save's context outlasted the stop by an hour", name)
				}
				return ctx.Err()
			}

			retry := idemqueue.Decision{Action: idemqueue.Retry, Err: errProviderDown}
			testenv.Must(t, idemrabbitmq.Settle(ctx, lastDelivery(new(settlement)), retry, dead))
			time.Sleep(2 * time.Minute)
			log.WantLines(t, c.wantLines, "stopped before it could store", "order-7")
		})
	}
}

func TestDeadLetterIsLeftToTheExchangeAfterSaveFailsFiveTimes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var (
			log   testenv.Log
			told  settlement
			saves int
		)
		dead := idemrabbitmq.DeadLetters{Exchange: true, Save: func(context.Context, amqp.Delivery, error) error {
			saves++
			return errors.New("the archive is down")
		}}
		ctx, cancel := context.WithTimeout(idemqueue.ContextWithLogger(t.Context(), log.Logger()), time.Hour)
		defer cancel()
		testenv.Must(t, idemrabbitmq.Settle(ctx, lastDelivery(&told), idemqueue.Decision{Action: idemqueue.DeadLetter}, dead))
		if saves != 5 || told != "reject" {
			t.Errorf("got %q after %d attempts, want a rejection after 5", told, saves)
		}
		log.WantLines(t, 1, "leaving it to the dead-letter exchange", "the archive is down")
	})
}

func TestKeptByBrokerRejectsADeadLetter(t *testing.T) {
	t.Parallel()
	var told settlement
	dead := idemrabbitmq.DeadLetters{Exchange: true, Save: idemqueue.KeptByBroker[amqp.Delivery]}
	testenv.Must(t, idemrabbitmq.Settle(t.Context(), lastDelivery(&told), idemqueue.Decision{Action: idemqueue.DeadLetter}, dead))
	if told != "reject" {
		t.Errorf("got %q, want a rejection", told)
	}
}

func TestRunningConsumerRequeuesAMessageThatHasOneDeliveryLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var told settlement
		m := lastDelivery(&told)
		m.Headers["x-delivery-count"] = int64(deliveryLimit - 1)
		testenv.Must(t, idemrabbitmq.Settle(t.Context(), m, idemqueue.Decision{Action: idemqueue.Retry, Err: errProviderDown}, savingInto(new([]error))))
		if told != "requeue" {
			t.Errorf("got %q, want it to be requeued before Settle returns", told)
		}
	})
}

func TestQueueWithoutAnExchangeKeepsSpareDeliveries(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit       int
		hasExchange bool
		wantLastTry int
	}{{3, false, 4}, {8, false, 7}, {20, false, 16}, {100, false, 96}, {20, true, 21}} {
		for name, settle := range settlers {
			synctest.Test(t, func(t *testing.T) {
				var saved []error
				dead := savingInto(&saved)
				dead.DeliveryLimit, dead.Exchange = c.limit, c.hasExchange
				tries := 0
				handle := failingHandler(t, idem.AtLeastOnce, errProviderDown, &tries)

				for len(saved) == 0 && tries <= c.limit {
					m := lastDelivery(new(settlement))
					m.Headers["x-delivery-count"] = int64(tries)
					testenv.Must(t, settle(t.Context(), m, handle, dead))
				}
				if tries != c.wantLastTry || len(saved) != 1 {
					t.Errorf("%s with %+v: got %d tries and the dead letters %v", name, c, tries, saved)
				}
			})
		}
	}
}

func TestMessageIsSavedAlthoughItsConsumerCrashedDuringItsLastTry(t *testing.T) {
	t.Parallel()
	const limit = 4
	ch, orders, _ := queues(t, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": limit})
	publishOrder(t, ch, orders)
	handle := failingHandler(t, idem.AtLeastOnce, errProviderDown, new(int))

	crashing, err := dial(t).Channel()
	testenv.Must(t, err)
	crashInstead := func(context.Context, amqp.Delivery, error) error { return crashing.Close() }
	for err == nil {
		err = idemrabbitmq.Handle(t.Context(), nextOrder(t, crashing, orders), handle, idemrabbitmq.DeadLetters{DeliveryLimit: limit, Save: crashInstead})
	}

	var saved []error
	dead := savingInto(&saved)
	dead.DeliveryLimit = limit
	testenv.Must(t, idemrabbitmq.Handle(t.Context(), nextOrder(t, ch, orders), handle, dead))
	if len(saved) != 1 {
		t.Errorf("got the dead letters %v, want one", saved)
	}
}

func TestClassicQueueBacksOffOnlyForFailuresThatCountTowardTheLimit(t *testing.T) {
	t.Parallel()
	for failure, want := range map[error]time.Duration{errors.New("status 503"): 21300 * time.Millisecond, errProviderDown: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
			handle, err := idemqueue.Handler(op, "charge", idemrabbitmq.MessageID, func(context.Context, amqp.Delivery) error { return failure },
				idem.WithInputFingerprint("Body"), idemqueue.WithMaxFailures(10))
			testenv.Must(t, err)

			began := time.Now()
			for range 10 {
				m := amqp.Delivery{Acknowledger: new(settlement), MessageId: "order-7", Redelivered: true}
				testenv.Must(t, idemrabbitmq.Handle(t.Context(), m, handle, exchange))
			}
			if took := time.Since(began); took != want {
				t.Errorf("%v: ten attempts took %v, want %v", failure, took, want)
			}
		})
	}
}
