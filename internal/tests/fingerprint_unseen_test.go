package tests_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// chargeOnce wraps a function whose calls all have one key, and which returns result.
func chargeOnce[In any](op *idem.Operation, result string, opts ...idem.WrapOption) (func(context.Context, In) (string, error), error) {
	key := func(In) (string, error) { return "order-1", nil }
	return idem.Wrap(op, "charge", key, func(context.Context, In) (string, error) { return result, nil }, opts...)
}

func paymentsOn(t *testing.T, store driver.Driver, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	op, err := idem.New("payments", store, idem.AtLeastOnce, opts...)
	testenv.Must(t, err)
	return op
}

// payAs stores the result "paid" with the fingerprint of request.
func payAs[In any](t *testing.T, op *idem.Operation, request In) {
	t.Helper()
	charge, err := chargeOnce[In](op, "paid", idem.WithInputFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(charge(t.Context(), request)))
}

func wantReplayOfPayment[In any](t *testing.T, op *idem.Operation, retry In, opts ...idem.WrapOption) {
	t.Helper()
	charge, err := chargeOnce[In](op, "paid again", opts...)
	testenv.Must(t, err)
	if got, err := charge(t.Context(), retry); got != "paid" || err != nil {
		t.Errorf("the retry got %q and %v, want the stored result", got, err)
	}
}

func wantSecondRequestToMismatch[In any](t *testing.T, first, second In) {
	t.Helper()
	op := paymentsOn(t, stores.Memory(t))
	payAs(t, op, first)
	charge, err := chargeOnce[In](op, "paid again", idem.WithInputFingerprint())
	testenv.Must(t, err)
	if got, err := charge(t.Context(), second); !errors.Is(err, idem.ErrMismatch) {
		t.Errorf("got %q and %v, want ErrMismatch", got, err)
	}
}

func wantConfigError(t *testing.T, err error, advice string) {
	t.Helper()
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), advice) {
		t.Errorf("got %v, want ErrConfig with %q", err, advice)
	}
}

func TestRetryMatchesARecordThatLacksARenamedAmount(t *testing.T) {
	t.Parallel()
	type (
		money   struct{ cents int }
		request struct {
			Fee   money
			Total money `json:"total€"`
		}
	)
	hashedByEarlierRelease := json.RawMessage(`{"Fee": {"\u0000cents": 30}, "total€": {}}`)
	retry := request{money{30}, money{500}}

	store := stores.Memory(t)
	payAs(t, paymentsOn(t, store), hashedByEarlierRelease)
	wantReplayOfPayment(t, paymentsOn(t, store), retry, idem.WithInputFingerprint())
	wantReplayOfPayment(t, paymentsOn(t, store, idem.WithFingerprintKey([]byte("a secret of 16 bytes"))), retry, idem.WithInputFingerprint())
	wantSecondRequestToMismatch(t, retry, request{money{30}, money{900}})
}

func TestRemediesForAFieldBesideAnEmbeddedNumberWork(t *testing.T) {
	t.Parallel()
	type (
		embedding struct {
			json.Number

			Currency string
		}
		named struct {
			Number   json.Number
			Currency string
		}
	)
	store := stores.Memory(t)
	op := paymentsOn(t, store)
	_, err := chargeOnce[embedding](op, "paid", idem.WithInputFingerprint())
	wantConfigError(t, err, "embedding.Currency")

	// With the option, the record is the one that earlier releases stored.
	payAs(t, paymentsOn(t, store, idem.WithUncheckedType[embedding]()), embedding{"500", "JPY"})
	wantReplayOfPayment(t, op, named{"500", "JPY"}, idem.WithInputFingerprint(),
		idem.WithFormerInputFingerprint(func(n named) idem.ExecuteOption { return idem.WithFingerprint(embedding{n.Number, n.Currency}) }))
	wantSecondRequestToMismatch(t, named{"500", "JPY"}, named{"500", "USD"})
}

type (
	tenantHost struct {
		netip.Addr

		Tenant string
	}
	tenantHostWithMethod tenantHost
)

func (h tenantHostWithMethod) AppendText(b []byte) ([]byte, error) {
	return h.Addr.AppendText(append(b, h.Tenant+"/"...))
}

func TestRemedyForAFieldThatAMapKeyOmitsWorks(t *testing.T) {
	t.Parallel()
	_, err := chargeOnce[map[tenantHost]int](paymentsOn(t, stores.Memory(t)), "paid", idem.WithInputFingerprint())
	wantConfigError(t, err, "give the struct its own AppendText")
	wantSecondRequestToMismatch(t, map[tenantHostWithMethod]int{{Tenant: "acme"}: 1}, map[tenantHostWithMethod]int{{Tenant: "globex"}: 1})
}

func TestRemedyForAListedNameThatJSONLacksWorks(t *testing.T) {
	t.Parallel()
	type request struct {
		Customer string
		Cents    int `json:"amount€"`
	}
	op := paymentsOn(t, stores.Memory(t))
	_, err := chargeOnce[request](op, "paid", idem.WithInputFingerprint("Customer", "Cents"))
	wantConfigError(t, err, `use one of ["Customer" "amount€"]`)

	payAs(t, op, json.RawMessage(`{"Customer": "ann"}`)) // earlier releases skipped the other field
	wantReplayOfPayment(t, op, request{"ann", 500}, idem.WithInputFingerprint("Customer", "amount€"),
		idem.WithFormerInputFingerprint(func(r request) idem.ExecuteOption { return idem.WithFingerprint(r, "Customer") }))
}

type encodedName struct{ Text string }

func (n encodedName) MarshalJSON() ([]byte, error) { return json.Marshal(n.Text) }

func TestWaitingJobRunsEvenIfItsRequestIsNowRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, latin1 := stores.Memory(t), encodedName{"M\xfcller"}
		key := func(encodedName) (string, error) { return "order-1", nil }
		earlier := paymentsOn(t, store, idem.WithUncheckedType[encodedName]())
		enqueue, err := idem.Later(earlier, "pay", key, func(context.Context, encodedName) error { return context.DeadlineExceeded },
			idem.WithInputFingerprint())
		testenv.Must(t, err)
		testenv.Must(t, enqueue(t.Context(), latin1))
		synctest.Wait()

		paid := make(chan encodedName, 1)
		op := paymentsOn(t, store)
		enqueue, err = idem.Later(op, "pay", key, func(_ context.Context, n encodedName) error { paid <- n; return nil }, idem.WithInputFingerprint())
		testenv.Must(t, err)
		wantConfigError(t, enqueue(t.Context(), latin1), "encodedName.Text contains invalid UTF-8")

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_ = op.Resume(ctx) // it runs until the deadline
		if len(paid) != 1 || <-paid != latin1 {
			t.Error("the job didn't run with its input")
		}
	})
}
