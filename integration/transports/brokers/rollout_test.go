package brokers_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

// order is a message. An old producer sends no key.
type order struct {
	Key  string `json:"key"`
	Body string `json:"body"`
}

// service is a consumer whose handler books the body of each order.
type service struct {
	op   *idem.Operation
	opts []idem.WrapOption
	work func(context.Context) error // runs before an order is booked; may be nil
	log  testenv.Log

	concurrency    int           // replaces the usual number of workers, unless it's 0
	messageTimeout time.Duration // 0 leaves each message with its adapter's default

	mu     sync.Mutex
	booked map[string]int
}

func newService(t *testing.T, g idem.Guarantee, opts ...idem.WrapOption) *service {
	t.Helper()
	s := &service{opts: opts, booked: map[string]int{}}
	s.op = stores.Operation(t, "orders", stores.Memory(t), g, idem.WithLogger(s.log.Logger()))
	return s
}

// comparing returns the service's options, along with a fingerprint of the message's field.
func (s *service) comparing(field string) []idem.WrapOption {
	return append([]idem.WrapOption{idem.WithInputFingerprint(field)}, s.opts...)
}

func (s *service) workers() int { return cmp.Or(s.concurrency, workers) }

func (s *service) withMessageTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.messageTimeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, s.messageTimeout)
}

func (s *service) book(ctx context.Context, body string) error {
	if strings.HasPrefix(body, "<") {
		return idem.Permanent(errors.New("not JSON"))
	}
	if body == "panic" {
		panic("a bug")
	}
	if strings.HasPrefix(body, "booked before") {
		return errors.New("the order exists")
	}
	if s.work != nil {
		if err := s.work(ctx); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.booked[body]++
	return nil
}

func (s *service) bookings() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.booked)
}

// consumeUntil runs a consumer until it has booked that many orders, and has logged that many dead
// letters.
func (s *service) consumeUntil(t *testing.T, q queue, orders, deadLetters int) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute) // ends the test if a message blocks the others
	defer stop()
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer stop()
		for poll := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-poll {
			if len(s.bookings()) >= orders && len(s.log.Lines("dead letter")) >= deadLetters {
				return
			}
		}
	})
	err := q(ctx, s)
	stop()
	watcher.Wait()
	testenv.Must(t, err)
}

// wants checks that each of the orders was booked once, and no other.
func (s *service) wants(t *testing.T, orders []order) {
	t.Helper()
	want := map[string]int{}
	for _, o := range orders {
		want[o.Body] = 1
	}
	if got := s.bookings(); !maps.Equal(got, want) {
		t.Errorf("got the bookings %v, want %v; the log is %q", got, want, s.log.Lines())
	}
}

func numbered(n int) (orders []order) {
	for i := range n {
		orders = append(orders, order{Key: fmt.Sprint("order-", i), Body: fmt.Sprint("new ", i)})
	}
	return orders
}

func eachQueue(t *testing.T, test func(t *testing.T, fill func(*testing.T, []order) queue)) {
	t.Helper()
	for name, fill := range queues {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, fill)
		})
	}
}

var oldOrders = []order{{Body: "old 1"}, {Body: "old 2"}, {Body: "old 3"}}

func TestRolloutHandlesOldMessagesWithTheOption(t *testing.T) {
	t.Parallel()
	eachQueue(t, func(t *testing.T, fill func(*testing.T, []order) queue) {
		t.Helper()
		orders := append(append(numbered(2), oldOrders...), numbered(5)...)
		s := newService(t, idem.AtMostOnce, idemqueue.WithOptionalKey())
		s.consumeUntil(t, fill(t, orders), 8, 0)
		s.wants(t, orders)
		if got := s.log.Lines(); len(got) > 0 {
			t.Errorf("got the log %q, want none", got)
		}
	})
}

func TestMalformedAndKeylessMessagesAreLoggedAndBlockNoOther(t *testing.T) {
	t.Parallel()
	eachQueue(t, func(t *testing.T, fill func(*testing.T, []order) queue) {
		t.Helper()
		orders := append([]order{{"bad-1", "<xml>"}, {"bad-2", "<xml>"}}, oldOrders...)
		s := newService(t, idem.AtLeastOnce)
		s.consumeUntil(t, fill(t, append(orders, numbered(10)...)), 10, 5)
		s.wants(t, numbered(10))
		for text, want := range map[string]int{"bad-1": 1, "bad-2": 1, "not JSON": 2, "the key is blank": 3} {
			if got := s.log.Lines("dead letter", text); len(got) != want {
				t.Errorf("got the log %q, want %d dead letters with %q", s.log.Lines(), want, text)
			}
		}
	})
}

func TestMessagesThatAlwaysFailBlockNoOtherWithALimit(t *testing.T) {
	t.Parallel()
	eachQueue(t, func(t *testing.T, fill func(*testing.T, []order) queue) {
		t.Helper()
		var orders []order
		for i := range workers {
			orders = append(orders, order{Key: fmt.Sprint("old-", i), Body: "booked before"}, order{Body: fmt.Sprint("booked before ", i)})
		}
		s := newService(t, idem.AtLeastOnce, idemqueue.WithMaxFailures(2), idemqueue.WithOptionalKey())
		s.consumeUntil(t, fill(t, append(orders, numbered(3)...)), 3, len(orders))
		s.wants(t, numbered(3))
		if got := s.log.Lines("dead letter", "WithMaxFailures(2)", "the order exists"); len(got) != len(orders) {
			t.Errorf("got the log %q, want %d dead letters", s.log.Lines(), len(orders))
		}
	})
}

func TestChangedMessageIsADeadLetterButADuplicateIsNot(t *testing.T) {
	t.Parallel()
	eachQueue(t, func(t *testing.T, fill func(*testing.T, []order) queue) {
		t.Helper()
		first, changed := order{"order-7", "500"}, order{"order-7", "900"}
		s := newService(t, idem.AtLeastOnce)
		s.concurrency = 1
		s.consumeUntil(t, fill(t, []order{first}), 1, 0)
		s.consumeUntil(t, fill(t, append([]order{first, changed}, numbered(1)...)), 2, 1)
		s.wants(t, append(numbered(1), first))
		s.log.WantLines(t, 1, "dead letter", "order-7")
	})
}

func TestPanicCountsAsAFailureWhereTheAdapterOwnsTheGoroutine(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"nats", "rabbitmq", "kafka", "redis streams"} {
		for g, reason := range map[idem.Guarantee]string{idem.AtLeastOnce: "WithMaxFailures(2)", idem.AtMostOnce: "a bug"} {
			t.Run(name+"/"+g.String(), func(t *testing.T) {
				t.Parallel()
				s := newService(t, g, idemqueue.WithMaxFailures(2))
				s.consumeUntil(t, queues[name](t, append([]order{{"order-bad", "panic"}}, numbered(3)...)), 3, 1)
				s.wants(t, numbered(3))
				s.log.WantLines(t, 1, "dead letter", "order-bad", "the handler panicked", reason)
				if got := s.log.Lines("function panicked", "(*service).book"); len(got) == 0 {
					t.Errorf("got the log %q, want the panic's stack", s.log.Lines())
				}
			})
		}
	}
}
