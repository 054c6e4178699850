package tests_test

import (
	"context"
	"errors"
	"log"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type Order struct {
	ID, Customer string
	Cents        int
}

type Receipt struct{ ID string }

var ErrDeclined = errors.New("the card was declined")

type ProviderError struct{ Code string }

func (e *ProviderError) Error() string { return "provider: " + e.Code }

const (
	cardLimit       = 1000
	fraudulentCents = 666
)

// cardProvider declines fraudulentCents and amounts above cardLimit, and otherwise calls its
// function to move the money.
type cardProvider func(ctx context.Context, key string) (id string, err error)

func (pay cardProvider) Charge(ctx context.Context, key string, order Order) (Receipt, error) {
	switch {
	case order.Cents == fraudulentCents:
		return Receipt{}, &ProviderError{Code: "declined_as_fraud"}
	case order.Cents > cardLimit:
		return Receipt{}, ErrDeclined
	}
	id, err := pay(ctx, key)
	return Receipt{ID: id}, err
}

// Find fails, so a payment whose window ended stays unknown.
func (cardProvider) Find(context.Context, string) (Receipt, bool, error) {
	return Receipt{}, false, errors.New("the search is down")
}

func classifierAsInReadme() idem.OperationOption {
	classify := idem.WithClassifier(func(err error) idem.FailureKind {
		var refusal *ProviderError
		if errors.As(err, &refusal) && refusal.Code == "declined_as_fraud" {
			return idem.KindDomain
		}
		return idem.KindUnknown
	})
	return classify
}

// paymentsAsInReadme creates the README's operation, or given extra options, one that has those
// too.
func paymentsAsInReadme(store driver.Driver, extra ...idem.OperationOption) (*idem.Operation, error) {
	if len(extra) > 0 {
		return idem.New("payments", store, idem.AtLeastOnce, append(extra,
			idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("declined", ErrDeclined))...)
	}
	payments, err := idem.New("payments", store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever),
		idem.WithRerunWindow(23*time.Hour),
		idem.ReplayableSentinel("declined", ErrDeclined))
	return payments, err
}

// wrapAsInReadme has the code under "Wrap a function," which tools/docs compares with the README. The
// caller chooses when to run Resume.
func wrapAsInReadme(
	ctx context.Context, store driver.Driver, provider cardProvider, extra ...idem.OperationOption,
) (func(context.Context, Order) (Receipt, error), *idem.Operation, error) {
	payments, err := paymentsAsInReadme(store, extra...)
	if err != nil {
		return nil, nil, err
	}
	err = payments.Verify(ctx)
	if err != nil {
		return nil, nil, err
	}
	cards := idem.Provider{
		KeyPurpose:   "provider",
		Deduplicates: true,
		SearchLag:    time.Hour,
	}
	charge := func(ctx context.Context, order Order) (Receipt, error) {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		send := func(ctx context.Context, key string) (Receipt, error) { return provider.Charge(ctx, key, order) }
		return idem.StepWithLookup(ctx, "charge", cards, send, provider.Find)
	}
	pay, err := idem.Wrap(payments, "charge", idem.KeyOf(func(o Order) string { return o.ID }), charge,
		idem.UntilDone(),
		idem.WithInputFingerprint("Customer", "Cents"))
	return pay, payments, err
}

type readmeAdvice string

const (
	advicePaid    readmeAdvice = "the order is paid"
	adviceFailed  readmeAdvice = "tell the customer"
	advicePending readmeAdvice = "keep the order pending"
)

// adviceAsInReadme returns what the code under "Handle failures" tells its reader to do after err.
func adviceAsInReadme(err error) readmeAdvice {
	switch {
	case err == nil:
		return advicePaid
	case errors.As(err, new(*idem.ReplayedError)):
		return adviceFailed
	default:
		return advicePending
	}
}

// orderAsInReadme has the code under "Pick a driver for each operation alias" in the README.
func orderAsInReadme(ctx context.Context, mysql, redis driver.Driver, order Order, sendEmail func(context.Context) error) (string, error) {
	orders, err := idem.New("orders", mysql, idem.ExactlyOnce,
		idem.WithRetention(7*24*time.Hour))
	if err != nil {
		return "", err
	}
	emails, err := idem.New("emails", redis, idem.AtLeastOnce,
		idem.WithFailurePolicy(idem.PolicyRelease))
	if err != nil {
		return "", err
	}
	registry, err := idem.NewRegistry(nil, orders, emails)
	if err != nil {
		return "", err
	}
	err = registry.Verify(ctx)
	if err != nil {
		return "", err
	}

	insertOrder := func(ctx context.Context, tx *sqlx.Tx) (string, error) {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders (id) VALUES (?)", order.ID)
		return order.ID, err
	}

	ctx = idem.ContextWithRegistry(ctx, registry)
	id, err := idem.Execute(ctx, "insert-"+order.ID, idemsql.InTx(insertOrder), idem.Alias("orders"),
		idem.WithFingerprint(order, "Customer", "Cents"))
	if err != nil {
		return "", err
	}
	err = idem.Do(ctx, "confirm-"+order.ID, sendEmail, idem.Alias("emails"))
	return id, err
}

func exploreReadmesCharge(t *testing.T, order Order, extra []idem.OperationOption, opts ...idemtest.Option) {
	t.Helper()
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		chargeOnce, payments, err := wrapAsInReadme(t.Context(), p.Store(), p.Effect("charge", idemtest.KeyedFor(24*time.Hour)).Do, extra...)
		p.Must(err)
		p.Resume(payments)
		return idemtest.Func(func(ctx context.Context) (string, error) {
			receipt, err := chargeOnce(ctx, order)
			return receipt.ID, err
		})
	}, append(opts, idemtest.WithLateRetry(72*time.Hour),
		idemtest.WithFailureError(func(err error) bool { return adviceAsInReadme(err) == adviceFailed }))...)
}

func TestReadmesFunctionChargesOnceAfterEveryFault(t *testing.T) {
	t.Parallel()
	exploreReadmesCharge(t, Order{ID: "order-7", Customer: "ann", Cents: cardLimit}, nil)
}

func TestReadmesDeclineIsFinalAfterEveryFault(t *testing.T) {
	t.Parallel()
	exploreReadmesCharge(t, Order{ID: "order-7", Customer: "ann", Cents: cardLimit + 1}, nil, idemtest.WantFailure())
}

func TestReadmesClassifiedRefusalIsFinalAfterEveryFault(t *testing.T) {
	t.Parallel()
	exploreReadmesCharge(t, Order{ID: "order-7", Customer: "ann", Cents: fraudulentCents}, []idem.OperationOption{classifierAsInReadme()}, idemtest.WantFailure())
}

func TestReadmesChargeFinishesWithoutItsClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, provider := t.Context(), new(forgetful.Provider)
		pay, payments, err := wrapAsInReadme(ctx, stores.Memory(t), func(_ context.Context, key string) (string, error) { return provider.Charge(key) })
		testenv.Must(t, err)
		go func() { log.Println(payments.Resume(ctx)) }()

		if _, err := pay(ctx, Order{ID: "order-7", Customer: "ann", Cents: 500}); adviceAsInReadme(err) != advicePending {
			t.Errorf("got %v after a lost reply, want the order to be pending", err)
		}
		time.Sleep(time.Minute) // on synctest's clock
		if record, _, err := payments.Inspect(ctx, "order-7", idem.WithScope("charge")); err != nil || record.State != driver.StateCompleted {
			t.Errorf("got the state %v and %v, want a completed call", record.State, err)
		}
	})
}

func TestReadmesFingerprintRejectsAnEditedOrderLongAfterATimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, provider := t.Context(), new(forgetful.Provider)
		chargeOnce, _, err := wrapAsInReadme(ctx, stores.Memory(t), func(_ context.Context, key string) (string, error) { return provider.Charge(key) })
		testenv.Must(t, err)
		_, _ = chargeOnce(ctx, Order{ID: "order-7", Customer: "ann", Cents: 500})
		edited := Order{ID: "order-7", Customer: "ann", Cents: 900}

		time.Sleep(22 * time.Hour) // on synctest's clock
		if _, err := chargeOnce(ctx, edited); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("got %v, want ErrMismatch", err)
		}
		if receipt, err := chargeOnce(ctx, Order{ID: "order-7", Customer: "ann", Cents: 500}); err != nil || receipt.ID != "charge-1" {
			t.Errorf("got %v, %v; want the original's charge", receipt, err)
		}
	})
}

// readmeRetry is an order that's sent twice, and the advice that follows each call.
type readmeRetry struct {
	cents      int
	firstReply error // the provider's, whose later replies succeed
	option     []idem.OperationOption
	between    func(t *testing.T, payments *idem.Operation, order *Order)
	want       [2]readmeAdvice
}

func readmeRetries() map[string]readmeRetry {
	timeout := context.DeadlineExceeded
	wait := func(d time.Duration) func(*testing.T, *idem.Operation, *Order) {
		return func(*testing.T, *idem.Operation, *Order) { time.Sleep(d) } // on synctest's clock
	}
	edit := func(_ *testing.T, _ *idem.Operation, order *Order) { order.Cents++ }
	record := func(outcome idem.Outcome) func(*testing.T, *idem.Operation, *Order) {
		return func(t *testing.T, payments *idem.Operation, order *Order) {
			t.Helper()
			key, scope := order.ID, idem.WithScope("charge")
			seen, _, err := payments.Inspect(t.Context(), key, scope)
			testenv.Must(t, err)
			testenv.Must(t, payments.Correct(t.Context(), key, outcome, scope, idem.IfUnchanged(seen)))
		}
	}
	const day = 24 * time.Hour

	return map[string]readmeRetry{
		"success":            {cents: 500, want: [2]readmeAdvice{advicePaid, advicePaid}},
		"decline":            {cents: cardLimit + 1, want: [2]readmeAdvice{adviceFailed, adviceFailed}},
		"classified failure": {cents: fraudulentCents, want: [2]readmeAdvice{adviceFailed, adviceFailed}},
		"timeout":            {cents: 500, firstReply: timeout, want: [2]readmeAdvice{advicePending, advicePaid}},
		"complaint about parameters": {
			cents: 500, firstReply: &ProviderError{Code: "invalid_amount"}, want: [2]readmeAdvice{advicePending, advicePaid},
		},
		"failure that an operator recorded": {
			cents: 500, firstReply: timeout, between: record(idem.Failed(errors.New("canceled"))), want: [2]readmeAdvice{advicePending, adviceFailed},
		},
		"ErrMismatch":       {cents: 500, between: edit, want: [2]readmeAdvice{advicePaid, advicePending}},
		"ErrOutcomeUnknown": {cents: 500, firstReply: timeout, between: wait(3 * day), want: [2]readmeAdvice{advicePending, advicePending}},
		"ErrResultOmitted":  {cents: 500, option: []idem.OperationOption{idem.WithMaxResultSize(200)}, want: [2]readmeAdvice{advicePaid, advicePending}},
		"ErrUnreadable":     {cents: 500, between: record(idem.Succeeded(7)), want: [2]readmeAdvice{advicePaid, advicePending}},
	}
}

func TestReadmesAdviceFitsEveryOutcome(t *testing.T) {
	t.Parallel()
	for name, test := range readmeRetries() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, store, reply := t.Context(), stores.Memory(t), test.firstReply
				chargeOnce, _, err := wrapAsInReadme(ctx, store, func(context.Context, string) (string, error) { return strings.Repeat("long ID ", 50), reply },
					append(test.option, classifierAsInReadme())...)
				testenv.Must(t, err)
				payments, err := paymentsAsInReadme(store)
				testenv.Must(t, err)
				order := Order{ID: "order-7", Customer: "ann", Cents: test.cents}

				_, first := chargeOnce(ctx, order)
				reply = nil
				if test.between != nil {
					test.between(t, payments, &order)
				}
				_, second := chargeOnce(ctx, order)
				if got := [2]readmeAdvice{adviceAsInReadme(first), adviceAsInReadme(second)}; got != test.want {
					t.Errorf("got the advice %q for %v and %v, want %q", got, first, second, test.want)
				}
			})
		})
	}
}

func TestReadmesAdviceRetriesWhileTheStoreOrAnotherCallIsBusy(t *testing.T) {
	t.Parallel()
	for _, err := range []*idem.Error{
		{Reason: idem.ErrStore, Err: idem.ErrOverloaded}, {Reason: idem.ErrInProgress}, {Reason: idem.ErrLeaseLost}, {Reason: idem.ErrOutcomeUnknown},
	} {
		if got := adviceAsInReadme(err); got != advicePending {
			t.Errorf("got the advice %q for %v, want %q", got, err, advicePending)
		}
	}
}

func TestReadmesLateRetryWaitsForItsOutcomeInsteadOfChargingAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), stores.Memory(t)
		var charges atomic.Int64
		chargeOnce, _, err := wrapAsInReadme(ctx, store, func(context.Context, string) (string, error) {
			charges.Add(1)
			return "", errors.New("the provider's reply was lost")
		})
		testenv.Must(t, err)
		order := Order{ID: "order-7", Customer: "ann", Cents: 500}
		_, _ = chargeOnce(ctx, order)
		time.Sleep(3 * 24 * time.Hour) // on synctest's clock

		_, err = chargeOnce(ctx, order)
		if got := adviceAsInReadme(err); got != advicePending {
			t.Fatalf("got the advice %q for %v, want %q", got, err, advicePending)
		}

		payments, err := paymentsAsInReadme(store)
		testenv.Must(t, err)
		seen, _, err := payments.Inspect(ctx, order.ID, idem.WithScope("charge"))
		testenv.Must(t, err)
		testenv.Must(t, payments.Resolve(ctx, order.ID, idem.Succeeded(Receipt{ID: "ch-1"}), idem.WithScope("charge"), idem.IfUnchanged(seen)))
		receipt, err := chargeOnce(ctx, order)
		if err != nil || receipt.ID != "ch-1" || charges.Load() != 1 {
			t.Errorf("got %v, %v after %d charges; want the recorded receipt after 1", receipt, err, charges.Load())
		}
	})
}

const createOrders = "CREATE TABLE orders (id varchar(20))"

func TestReadmesOrderIsInsertedOnceAfterEveryFault(t *testing.T) {
	t.Parallel()
	var db *sqlx.DB
	open := func(t testing.TB) (store driver.Driver) {
		t.Helper()
		store, db = allstores.SQL(t, testenv.SQLite)
		db.MustExec(createOrders)
		return store
	}
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		email := p.Effect("email", idemtest.MayRepeat())
		return idemtest.Func(func(ctx context.Context) (string, error) {
			return orderAsInReadme(ctx, p.Store(), p.Store(), Order{ID: "order-7"}, func(ctx context.Context) error {
				return testenv.ErrorOf(email.Do(ctx, ""))
			})
		})
	}, idemtest.WithStore(open), idemtest.WithCheck(func(idemtest.End) error { return allstores.WantRows(db, "orders", 1) }))
}

func TestReadmesOrderRefusesAnotherWithItsID(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.SQLite)
	db.MustExec(createOrders)
	place := func(order Order) error {
		return testenv.ErrorOf(orderAsInReadme(t.Context(), store, store, order, func(context.Context) error { return nil }))
	}
	testenv.Must(t, place(Order{ID: "order-7", Customer: "ann", Cents: 500}))

	for _, other := range []Order{{ID: "order-7", Customer: "bob", Cents: 500}, {ID: "order-7", Customer: "ann", Cents: 501}} {
		if err := place(other); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("%+v: got %v, want ErrMismatch", other, err)
		}
	}
}

func TestReadmesOrderIsNotInsertedAgainByALateRetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := sqlx.NewDb(bubbledb.New(t), "sqlite")
		db.MustExec(createOrders)
		store, err := idemsql.Open(t.Context(), db)
		testenv.Must(t, err)

		for range 2 {
			_, err := orderAsInReadme(t.Context(), store, store, Order{ID: "order-7"}, func(context.Context) error { return nil })
			testenv.Must(t, err)
			time.Sleep(3 * 24 * time.Hour) // on synctest's clock
		}
		testenv.Must(t, allstores.WantRows(db, "orders", 1))
	})
}

func TestReadmesEmailIsRetriedWithoutRepeatingItsOrder(t *testing.T) {
	t.Parallel()
	mysql, db := mysqlInOwnDatabase(t)
	redis := allstores.Open(t, testenv.Redis)
	db.MustExec(createOrders)

	attempts := 0
	for _, failure := range []error{idem.Permanent(errors.New("mailbox full")), nil, nil} {
		_, err := orderAsInReadme(t.Context(), mysql, redis, Order{ID: "order-7"}, func(context.Context) error {
			attempts++
			return failure
		})
		if !errors.Is(err, failure) {
			t.Fatalf("got %v, want %v", err, failure)
		}
	}
	if attempts != 2 {
		t.Errorf("got %d attempts to send the email, want 2", attempts)
	}
	testenv.Must(t, allstores.WantRows(db, "orders", 1))
}

// mysqlInOwnDatabase lets a test use the README's table name on a shared server.
func mysqlInOwnDatabase(t *testing.T) (driver.Driver, *sqlx.DB) {
	t.Helper()
	place := allstores.NewPlace(t, testenv.MySQL)
	config, err := mysqldriver.ParseDSN(place.DSN)
	testenv.Must(t, err)
	config.DBName = testenv.UniqueName()

	admin := place.Open(t).DB
	admin.MustExec("CREATE DATABASE " + config.DBName)
	t.Cleanup(func() { admin.MustExec("DROP DATABASE " + config.DBName) })

	place.DSN = config.FormatDSN()
	store := place.Open(t)
	return store.Driver, store.DB
}
