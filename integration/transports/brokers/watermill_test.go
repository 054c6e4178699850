package brokers_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	watermillsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemwatermill"
)

// watermillShop records the orders from a watermill-sql topic, each in a transaction of the
// handler's own.
type watermillShop struct {
	db         *sql.DB
	store      *idemsql.Store
	publisher  *watermillsql.Publisher
	subscriber *watermillsql.Subscriber
}

func newWatermillShop(t *testing.T, orders ...string) *watermillShop {
	t.Helper()
	schema := testenv.UniqueName()
	db, err := sql.Open("postgres", testenv.Backend(t, testenv.Postgres)+"&search_path="+schema)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(t.Context(), "CREATE SCHEMA "+schema+"; CREATE TABLE ledger (id text)")
	testenv.Must(t, err)
	t.Cleanup(func() { _, _ = db.ExecContext(context.WithoutCancel(t.Context()), "DROP SCHEMA "+schema+" CASCADE") })

	s := &watermillShop{db: db}
	s.store, err = idemsql.Open(t.Context(), db)
	testenv.Must(t, err)

	// The default schema would hold messages back until other tests' transactions end.
	queue := watermillsql.PostgreSQLQueueSchema{}
	pool := watermillsql.BeginnerFromStdSQL(db)
	s.publisher, err = watermillsql.NewPublisher(pool, watermillsql.PublisherConfig{SchemaAdapter: queue, AutoInitializeSchema: true}, nil)
	testenv.Must(t, err)
	s.subscriber, err = watermillsql.NewSubscriber(pool, watermillsql.SubscriberConfig{
		SchemaAdapter:  queue,
		OffsetsAdapter: watermillsql.PostgreSQLQueueOffsetsAdapter{},
		AckDeadline:    new(time.Duration(0)),
		ResendInterval: time.Millisecond,
	}, nil)
	testenv.Must(t, err)

	for _, id := range orders {
		testenv.Must(t, s.publisher.Publish("orders", message.NewMessage(id, []byte("{}"))))
	}
	return s
}

// record commits the order, and then fails if its ID is "failing".
func (s *watermillShop) record(m *message.Message) error {
	tx, err := s.db.BeginTx(m.Context(), nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	ctx, err := s.store.Enlist(m.Context(), tx)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO ledger VALUES ($1)", m.UUID); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	if m.UUID == "failing" {
		return errors.New("cannot send the receipt")
	}
	return nil
}

// consume runs a router until the test ends, and reports each delivery's order once the delivery is
// over.
func (s *watermillShop) consume(t *testing.T, beforeIdem ...message.HandlerMiddleware) <-chan string {
	t.Helper()
	op := stores.Operation(t, "orders", s.store, idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLogger(slog.New(slog.DiscardHandler)))
	once, err := idemwatermill.Middleware(op, idemwatermill.UUID, idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)

	delivered := make(chan string)
	report := func(next message.HandlerFunc) message.HandlerFunc {
		return func(m *message.Message) ([]*message.Message, error) {
			produced, err := next(m)
			select {
			case delivered <- m.UUID:
			case <-t.Context().Done():
			}
			return produced, err
		}
	}

	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	testenv.Must(t, err)
	router.AddMiddleware(report)
	router.AddMiddleware(beforeIdem...)
	router.AddMiddleware(once)
	router.AddConsumerHandler("record", "orders", s.subscriber, s.record)

	stopped := make(chan error, 1)
	go func() { stopped <- router.Run(t.Context()) }()
	t.Cleanup(func() { testenv.Must(t, errors.Join(<-stopped, s.subscriber.Close())) })
	return delivered
}

// wantColumn checks a column's values, which want lists in order and separated by spaces.
func (s *watermillShop) wantColumn(t *testing.T, table, column, want string) {
	t.Helper()
	var got string
	testenv.Must(t, s.db.QueryRowContext(t.Context(), "SELECT string_agg("+column+", ' ' ORDER BY "+column+") FROM "+table).Scan(&got))
	if got != want {
		t.Errorf("got %q in %s, want %q", got, table, want)
	}
}

func wantDeliveries(t *testing.T, delivered <-chan string, orders ...string) {
	t.Helper()
	for i, want := range orders {
		if got := <-delivered; got != want {
			t.Fatalf("delivery %d: got the order %q, want %q", i+1, got, want)
		}
	}
}

func TestFailureAfterACommitBlocksWatermillSQLWithoutAPoisonQueue(t *testing.T) {
	t.Parallel()
	s := newWatermillShop(t, "failing", "next")

	wantDeliveries(t, s.consume(t), slices.Repeat([]string{"failing"}, 20)...)
	s.wantColumn(t, "ledger", "id", "failing")
}

func TestPoisonQueueLetsWatermillSQLContinueIfAHandlerFailsAfterItsCommit(t *testing.T) {
	t.Parallel()
	s := newWatermillShop(t, "failing", "next")
	poison, err := middleware.PoisonQueueWithFilter(s.publisher, "dead", idemwatermill.IsDeadLetter)
	testenv.Must(t, err)

	// Only the redelivery finds that the order was committed and its output lost.
	wantDeliveries(t, s.consume(t, poison), "failing", "failing", "next")
	s.wantColumn(t, "ledger", "id", "failing next")
	s.wantColumn(t, "watermill_dead", "uuid", "failing")
}
