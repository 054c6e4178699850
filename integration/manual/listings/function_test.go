package listings_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

type Parcel struct {
	Customer, ID, Order string
	Grams               int
}

var annsParcel = Parcel{Customer: "ann", ID: "parcel-1", Order: "order-7", Grams: 500}

// operationOfFunctionGuide returns the operation that the guide creates for its listings.
func operationOfFunctionGuide(t *testing.T, store driver.Driver) *idem.Operation {
	t.Helper()
	labels, err := idem.New("labels", store, idem.AtLeastOnce,
		idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour))
	testenv.Must(t, err)
	return labels
}

func TestFunctionGuidesCallDoesNotPayALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "protect-a-function.md", "function_test.go", `idem.New("labels"`, "idem.WithScope(parcel.Customer)")
	synctest.Test(t, func(t *testing.T) {
		ctx, store, bank, parcel := t.Context(), stores.Memory(t), new(forgetful.Provider), annsParcel
		provider := func(_ context.Context, key string, _ int) (string, error) { return bank.Charge(key) }

		wantLateCallRefused(t, bank, func() error {
			labels := operationOfFunctionGuide(t, store)
			label, err := idem.Execute(ctx, parcel.ID, func(ctx context.Context) (string, error) {
				attempt, _ := idem.FromContext(ctx)
				return provider(ctx, attempt.StepKey("label"), parcel.Grams)
			}, idem.On(labels),
				idem.WithScope(parcel.Customer),
				idem.WithFingerprint(parcel, "Order", "Grams"))
			return testenv.ErrorOf(label, err)
		})
	})
}

func TestFunctionGuidesWrappedFunctionDoesNotPayALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "protect-a-function.md", "function_test.go", "idem.Wrap(")
	synctest.Test(t, func(t *testing.T) {
		ctx, store, provider, parcel := t.Context(), stores.Memory(t), new(forgetful.Provider), annsParcel
		buyLabel := func(ctx context.Context, _ Parcel) (string, error) { return chargeWithStepKey(provider)(ctx) }

		wantLateCallRefused(t, provider, func() error {
			labels := operationOfFunctionGuide(t, store)
			key := idem.KeyOf(func(p Parcel) string { return idem.JoinKey(p.Customer, p.ID) })
			buyOnce, err := idem.Wrap(labels, "label", key, buyLabel, idem.WithInputFingerprint("Order", "Grams"))
			testenv.Must(t, err)
			label, err := buyOnce(ctx, parcel)
			return testenv.ErrorOf(label, err)
		})
	})
}

func TestSecondPartialRefundPaysOnlyUnderItsOwnKey(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		keys        [2]string
		wantRefunds int
	}{
		"the order's ID":  {[2]string{"refund-order-7", "refund-order-7"}, 1},
		"the refund's ID": {[2]string{"refund-1", "refund-2"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				payments, provider := operationOfFunctionGuide(t, stores.Memory(t)), new(forgetful.Provider)
				refund := func(key string) error {
					return testenv.ErrorOf(idem.Execute(t.Context(), key, chargeWithStepKey(provider), idem.On(payments), idem.WithFingerprint(100)))
				}
				wantError(t, refund(test.keys[0]), forgetful.ErrTimeout)
				for _, delay := range []time.Duration{0, forgetful.LateRetry} {
					time.Sleep(delay)
					for _, key := range test.keys {
						testenv.Must(t, refund(key))
					}
				}
				provider.WantCharges(t, test.wantRefunds)
			})
		})
	}
}

func TestFunctionGuidesVoucherIsNotPaidOutAgainByALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "protect-a-function.md", "function_test.go", "voucher")
	synctest.Test(t, func(t *testing.T) {
		ctx, payments, provider := t.Context(), operationOfFunctionGuide(t, stores.Memory(t)), new(forgetful.Provider)
		customer, voucher, redeem := "ann", "voucher-7", chargeWithStepKey(provider)

		wantLateCallRefused(t, provider, func() error {
			receipt, err := idem.Execute(ctx, voucher, redeem, idem.On(payments),
				idem.WithFingerprint(customer),         // other customers receive ErrMismatch
				idem.WithRetention(idem.RetainForever), // the ID never becomes free again
				idem.WithUniqueKeys())                  // needed inside a handler
			return testenv.ErrorOf(receipt, err)
		})
	})
}

func TestFunctionGuidesCronJobDoesNotChargeAgainAfterAnOutage(t *testing.T) {
	t.Parallel()
	wantListings(t, "bill-subscriptions.md", "function_test.go", `idem.New("invoices"`)
	synctest.Test(t, func(t *testing.T) {
		ctx, store, provider := t.Context(), stores.Memory(t), new(forgetful.Provider)
		zone, customers := time.UTC, []string{"ann"}
		mailInvoice := func(string) func(context.Context) error {
			return func(ctx context.Context) error { return testenv.ErrorOf(chargeWithStepKey(provider)(ctx)) }
		}

		wantLateCallRefused(t, provider, func() error {
			invoices, err := idem.New("invoices", store, idem.AtLeastOnce,
				idem.WithRetention(62*24*time.Hour), idem.WithRerunWindow(23*time.Hour))
			testenv.Must(t, err)

			month := time.Now().In(zone).Format("2006-01") // each instance does this every hour
			for _, customer := range customers {
				err = errors.Join(err, idem.Do(ctx, idem.JoinKey(month, customer), mailInvoice(customer), idem.On(invoices)))
			}
			return err
		})
	})
}

// WithOwnTransaction rejects a rerun window, and both its error and use-transactions.md
// recommend this nested call instead.
func TestNestedChargeGivesAnEnlistedHandlerARerunWindow(t *testing.T) {
	t.Parallel()
	wantListings(t, "protect-a-function.md", "function_test.go", "idem.WithOuterScope()")
	synctest.Test(t, func(t *testing.T) {
		account, provider := newAccount(t), new(forgetful.Provider)
		retention := idem.WithRetention(7 * 24 * time.Hour)
		_, err := idem.New("requests", account.store, idem.AtLeastOnce, idem.WithOwnTransaction(), retention, idem.WithRerunWindow(23*time.Hour))
		testenv.WantMessage(t, err, "nested call on another operation", "lets earlier requests charge again", "use-transactions.md#rules-for-enlist")

		requests := stores.Operation(t, "requests", account.store, idem.AtLeastOnce, idem.WithOwnTransaction(), retention)
		protect, err := idemhttp.New(requests, idemhttp.WithPrincipal(customerOf))
		testenv.Must(t, err)
		orders, orderNumber, ship := operationOfFunctionGuide(t, account.store), "1001", chargeWithStepKey(provider)
		topUp := protect(idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			ctx := r.Context()
			label, err := idem.Execute(ctx, orderNumber, ship, idem.On(orders), idem.WithOuterScope())
			if err != nil {
				return err
			}
			if err := account.creditInOwnTransaction(ctx, 500); err != nil {
				return err
			}
			return testenv.ErrorOf(fmt.Fprintln(w, label))
		}))

		wantLateRequestRefused(t, provider, topUp, "/top-ups", http.StatusInternalServerError)
		account.wantBalance(t, 0)

		testenv.Must(t, orders.Resolve(t.Context(), orderNumber, idem.Succeeded("charge-1"), idem.WithScope("ann")))
		for range 2 {
			wantStatus(t, post(t, topUp, "/top-ups", "k-1"), http.StatusOK)
		}
		provider.WantCharges(t, 1)
		account.wantBalance(t, 500)
	})
}

func (a account) creditInOwnTransaction(ctx context.Context, cents int64) error {
	tx, err := a.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it does nothing after a commit
	if ctx, err = a.store.Enlist(ctx, tx); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "UPDATE account SET cents = cents + $1", cents); err != nil {
		return err
	}
	return tx.Commit()
}
