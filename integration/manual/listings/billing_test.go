package listings_test

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/riverqueue/river/rivertype"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemriver"
)

type Renewal struct{ Month, Customer string }

var annsRenewal = Renewal{Month: "2027-01", Customer: "ann"}

// payFunc gives a function the method that bill-subscriptions.md uses.
type payFunc func(key string, cents int64) (string, error)

func (f payFunc) Pay(_ context.Context, key string, cents int64) (string, error) {
	return f(key, cents)
}

// Find fails, as it would while the provider's search is down.
func (payFunc) Find(context.Context, string) (string, bool, error) {
	return "", false, forgetful.ErrTimeout
}

// biller has the guide's function, and a table with the payment that it saved for each customer.
type biller struct {
	renewOn func(ledger *idem.Operation) func(context.Context, Renewal) (bool, error)
	db      *sqlx.DB
	store   driver.Driver

	mu    sync.Mutex
	price int64
}

// newBiller returns a biller whose price rises each time that it's read.
func newBiller(t *testing.T, provider payFunc) *biller {
	t.Helper()
	b := &biller{db: sqlx.NewDb(bubbledb.New(t), "sqlite")}
	b.db.MustExec("CREATE TABLE invoices (customer TEXT PRIMARY KEY, payment TEXT)")
	var err error
	b.store, err = idemsql.Open(t.Context(), b.db)
	testenv.Must(t, err)
	amountDue := func(context.Context, Renewal) (int64, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.price++
		return b.price, nil
	}
	saveInvoice := func(ctx context.Context, tx *sqlx.Tx, r Renewal, payment string, _ bool) error {
		return testenv.ErrorOf(tx.ExecContext(ctx, "INSERT INTO invoices VALUES (?, ?)", r.Customer, payment))
	}

	b.renewOn = func(ledger *idem.Operation) func(context.Context, Renewal) (bool, error) {
		renew := func(ctx context.Context, r Renewal) (paid bool, err error) {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()

			cents, err := idem.Step(ctx, "price", func(ctx context.Context) (int64, error) {
				return amountDue(ctx, r)
			})
			if err != nil || cents == 0 {
				return false, err
			}
			cards := idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour}
			send := func(ctx context.Context, key string) (string, error) { return provider.Pay(ctx, key, cents) }
			payment, err := idem.StepWithLookup(ctx, "charge", cards, send, provider.Find)
			if err != nil && !errors.Is(err, ErrDeclined) {
				return false, err
			}
			paid = err == nil
			return idem.StepOn(ctx, ledger, "save", idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (bool, error) {
				return paid, saveInvoice(ctx, tx, r, payment, paid)
			}))
		}
		return renew
	}
	return b
}

// runHour starts a new process, which enqueues the renewals and retries whatever is due.
func (b *biller) runHour(t *testing.T, due ...Renewal) *idem.Operation {
	t.Helper()
	store := b.store
	var ledger *idem.Operation
	var err error
	renew := func(ctx context.Context, r Renewal) (bool, error) { return b.renewOn(ledger)(ctx, r) }
	ledger, err = idem.New("ledger", store, idem.ExactlyOnce)
	testenv.Must(t, err)
	billing, err := idem.New("billing", store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever),
		idem.WithRerunWindow(23*time.Hour),
		idem.ReplayableSentinel("declined", ErrDeclined))
	testenv.Must(t, err)
	key := idem.KeyOf(func(r Renewal) string { return idem.JoinKey(r.Month, r.Customer) })
	renewOnce, err := idem.Wrap(billing, "renew", key, renew, idem.UntilDone(), idem.WithInputFingerprint())
	testenv.Must(t, err)

	renewals, err := idem.New("renewals", store, idem.AtLeastOnce,
		idem.WithConcurrentJobs(10))
	testenv.Must(t, err)
	renewAll, err := idem.LaterBatch(renewals, "start", key, func(ctx context.Context, r Renewal) error {
		_, err := renewOnce(ctx, r)
		return err
	}, idem.WithUniqueKeys(),
		idem.WithoutFingerprint())
	testenv.Must(t, err)

	ctx := t.Context()
	testenv.Must(t, errors.Join(renewAll(ctx, due), renewals.Drain(ctx), renewals.ResumeOnce(ctx), billing.ResumeOnce(ctx)))
	time.Sleep(time.Hour)
	return billing
}

func (b *biller) invoices(t *testing.T) map[string]string {
	t.Helper()
	var rows []struct {
		Customer string `db:"customer"`
		Payment  string `db:"payment"`
	}
	testenv.Must(t, b.db.Select(&rows, "SELECT customer, payment FROM invoices"))
	payments := map[string]string{}
	for _, row := range rows {
		payments[row.Customer] = row.Payment
	}
	return payments
}

func (b *biller) wantInvoices(t *testing.T, want map[string]string) {
	t.Helper()
	if got := b.invoices(t); !maps.Equal(got, want) {
		t.Errorf("got the invoices %v, want %v", got, want)
	}
}

func TestBillingRunRenewsEachCustomerOnceWithinTheProvidersLimit(t *testing.T) {
	t.Parallel()
	wantListings(t, "bill-subscriptions.md", "billing_test.go", "func renew(", "idem.Wrap(", "idem.LaterBatch(")
	synctest.Test(t, func(t *testing.T) {
		const declinedPrice, customers = 7, 30
		var mu sync.Mutex
		var running, most int
		amounts, provider := map[string]int64{}, new(forgetful.Provider)
		b := newBiller(t, func(key string, cents int64) (string, error) {
			mu.Lock()
			running++
			most = max(most, running)
			mu.Unlock()
			time.Sleep(time.Second)

			mu.Lock()
			defer mu.Unlock()
			running--
			if earlier, retried := amounts[key]; retried && earlier != cents {
				t.Errorf("a retry sent %d cents, after %d", cents, earlier)
			}
			amounts[key] = cents
			if cents == declinedPrice {
				return "", ErrDeclined
			}
			return provider.Charge(key)
		})

		var renewals []Renewal
		for i := range customers {
			renewals = append(renewals, Renewal{Month: "2027-01", Customer: strconv.Itoa(i)})
		}
		for _, pause := range []time.Duration{0, 0, 15 * 24 * time.Hour, 15 * 24 * time.Hour} {
			time.Sleep(pause)
			b.runHour(t, renewals...)
		}
		provider.WantCharges(t, customers-1)
		if most != 10 || len(b.invoices(t)) != customers {
			t.Errorf("got %d invoices, and up to %d charges at once; want %d and 10", len(b.invoices(t)), most, customers)
		}
	})
}

func TestRenewalThatOutlastsItsWindowBlocksNoOtherAndContinuesOnceItsStepIsSettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, isDown := t.Context(), true
		b := newBiller(t, func(string, int64) (string, error) {
			if isDown {
				return "", forgetful.ErrTimeout
			}
			return "new payment", nil
		})
		for range 3 * 24 {
			b.runHour(t, annsRenewal)
		}

		isDown = false
		billing := b.runHour(t, annsRenewal, Renewal{Month: "2027-01", Customer: "bob"})
		b.wantInvoices(t, map[string]string{"bob": "new payment"})

		key, scope := idem.JoinKey(annsRenewal.Month, annsRenewal.Customer), idem.WithScope("renew")
		unchanged := func() idem.KeyOption {
			seen, _, err := billing.Inspect(ctx, key, scope)
			testenv.Must(t, err)
			return idem.IfUnchanged(seen)
		}
		testenv.Must(t, billing.Resolve(ctx, key, idem.Succeeded("found payment"), scope, idem.AtStep("charge"), unchanged()))
		testenv.Must(t, billing.Resolve(ctx, key, idem.NotRun(), scope, unchanged()))
		b.runHour(t, annsRenewal)
		b.wantInvoices(t, map[string]string{"ann": "found payment", "bob": "new payment"})
	})
}

func TestRiverJobThatSucceededDoesNotRunAgainButJobsWithoutAKeyDo(t *testing.T) {
	t.Parallel()
	wantListings(t, "bill-subscriptions.md", "billing_test.go", "idemriver.Middleware(")
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		reminders, err := idem.New("reminders", store, idem.AtLeastOnce,
			idem.WithRetention(7*24*time.Hour))
		testenv.Must(t, err)
		once, err := idemriver.Middleware(reminders, idemriver.Arg("key"),
			idem.WithInputFingerprint("EncodedArgs"),
			idemqueue.WithOptionalKey())
		testenv.Must(t, err)

		for arguments, want := range map[string]int{`{"key":"2027-01/ann"}`: 1, `{}`: 2} {
			runs := 0
			for range 2 {
				job := &rivertype.JobRow{Kind: "remind", EncodedArgs: []byte(arguments)}
				testenv.Must(t, once.Work(t.Context(), job, func(context.Context) error { runs++; return nil }))
				time.Sleep(forgetful.LateRetry)
			}
			if runs != want {
				t.Errorf("the job with %s ran %d times, want %d", arguments, runs, want)
			}
		}
	})
}
