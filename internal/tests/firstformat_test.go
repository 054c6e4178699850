package tests_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The tests with records that the first format really wrote are in integration/compat. Here a
// record without an owner stands for one.
var withoutOwner = idem.WithOwner(func(context.Context) string { return "" })

func TestNewStoreDoesNotLookForTheFirstFormat(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		place := allstores.NewPlace(t, name)
		first := place.Open(t).Driver
		testenv.Must(t, idem.Do(t.Context(), "k", func(context.Context) error { return nil },
			idem.On(stores.Operation(t, "payments", first, idem.AtLeastOnce)), withoutOwner))

		const enoughForASharedRedis = 10_000
		for i := 0; i < enoughForASharedRedis && traits.Of(first).FirstFormat.MayHaveRecords(t.Context()); {
			i++
		}
		if traits.Of(place.Open(t).Driver).FirstFormat.MayHaveRecords(t.Context()) {
			t.Error("a later process looks for the first format, want it to know that there is none")
		}
	})
}

func TestWrappedFunctionUsesOnlyRecordsOfTheFirstFormat(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		earlier []idem.ExecuteOption
		look    bool
		want    string
	}{
		"first format":         {[]idem.ExecuteOption{withoutOwner}, true, "earlier"},
		"function added later": {[]idem.ExecuteOption{withoutOwner}, false, "own"},
		"call of today":        {nil, true, "own"},
	} {
		op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
		_, err := idem.Execute(t.Context(), "k", func(context.Context) (string, error) { return "earlier", nil }, append(row.earlier, idem.On(op))...)
		testenv.Must(t, err)
		charge, err := idem.Wrap(op, "charge", idem.KeyOf(func(key string) string { return key }),
			func(context.Context, string) (string, error) { return "own", nil }, idem.WithFirstFormat(row.look))
		testenv.Must(t, err)

		if got, err := charge(t.Context(), "k"); got != row.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, row.want)
		}
	}
}

// fixedDetector always reports the same about the first format.
type fixedDetector struct{ inStore, inRecord bool }

func (d fixedDetector) MayHaveRecords(context.Context) bool { return d.inStore }

func (d fixedDetector) Recognizes(context.Context, driver.Record) (bool, error) {
	return d.inRecord, nil
}

type detectingStore struct {
	*spy.Driver
	traits.Holder
}

func TestStoreDecidesWhatIsInTheFirstFormatUnlessTheProgramDid(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		detector fixedDetector
		opts     []idem.WrapOption
		want     string
	}{
		"recognized":       {fixedDetector{inStore: true, inRecord: true}, nil, "earlier"},
		"not recognized":   {fixedDetector{inStore: true}, nil, "own"},
		"not in the store": {fixedDetector{inRecord: true}, nil, "own"},
		"declared":         {fixedDetector{}, []idem.WrapOption{idem.WithFirstFormat(true)}, "earlier"},
	} {
		op := operationOn(t, detectingStore{spy.New(t), traits.NewHolder(traits.Traits{FirstFormat: row.detector})}, idem.AtLeastOnce)
		_, err := idem.Execute(t.Context(), "k", func(context.Context) (string, error) { return "earlier", nil }, idem.On(op), withoutOwner)
		testenv.Must(t, err)
		charge, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(context.Context, string) (string, error) { return "own", nil }, row.opts...)
		testenv.Must(t, err)

		if got, err := charge(t.Context(), "k"); got != row.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, row.want)
		}
	}
}

type storeWithFirstFormat struct{ driver.Driver }

func (s storeWithFirstFormat) Unwrap() driver.Driver                 { return s.Driver }
func (storeWithFirstFormat) MayHaveFirstFormat(context.Context) bool { return true }

type judgeOfFirstFormat struct{ driver.Driver }

func (j judgeOfFirstFormat) Unwrap() driver.Driver { return j.Driver }
func (judgeOfFirstFormat) IsFirstFormat(context.Context, driver.Record) (bool, error) {
	return true, nil
}

func TestDriverWithItsOwnFirstFormatMethodsCannotHideItsRecords(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]driver.Driver{
		"MayHaveFirstFormat": storeWithFirstFormat{stores.Memory(t)},
		"IsFirstFormat":      judgeOfFirstFormat{stores.Memory(t)},
		"behind a wrapper":   unwrappableStore{storeWithFirstFormat{stores.Memory(t)}},
	} {
		_, err := idem.New("payments", store, idem.AtLeastOnce)
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "pass WithFirstFormat(true)") {
			t.Errorf("%s: got %v, want ErrConfig that says to pass WithFirstFormat(true)", name, err)
		}

		op := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithFirstFormat(true))
		_, err = idem.Execute(t.Context(), "k", func(context.Context) (string, error) { return "earlier", nil }, idem.On(op), withoutOwner)
		testenv.Must(t, err)
		charge, err := idem.Wrap(op, "charge", idem.KeyOf(func(key string) string { return key }),
			func(context.Context, string) (string, error) { return "again", nil })
		testenv.Must(t, err)
		if got, err := charge(t.Context(), "k"); got != "earlier" {
			t.Errorf("%s: after following the advice, got %q, %v, want the earlier result", name, got, err)
		}
	}
}

func TestWrappersKeepTheStoresDetectionOfTheFirstFormat(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.NewPlace(t, name).Open(t).Driver
		if got := traits.Of(unwrappableStore{store}).FirstFormat; got == nil {
			t.Error("got no detector through a wrapper with Unwrap, want the store's")
		}
	})
}

// prefixedInput had no prefix in its first-format key, like a Watermill message, whose key now
// begins with its handler's name.
type prefixedInput struct{}

func (prefixedInput) FirstFormatKey(key string) string { return strings.TrimPrefix(key, "handler/") }

func TestInputCanHaveAnotherKeyInTheFirstFormat(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithFirstFormat(true))
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (string, error) { return "earlier", nil }, idem.On(op), withoutOwner)
	testenv.Must(t, err)
	charge, err := idem.Wrap(op, "charge", idem.KeyOf(func(prefixedInput) string { return "handler/k" }),
		func(context.Context, prefixedInput) (string, error) { return "own", nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)

	if got, err := charge(t.Context(), prefixedInput{}); got != "earlier" {
		t.Errorf("got %q, %v, want the earlier result", got, err)
	}
}

func TestForgetDoesNotGuessThatAScopeIsTheNameOfAFunction(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithFirstFormat(true))
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (int, error) { return 1, nil }, idem.On(op), withoutOwner)
	testenv.Must(t, err)

	if err := op.Forget(t.Context(), "k", idem.WithScope("ann")); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want ErrConfig", err)
	}
	seen, _, err := op.Inspect(t.Context(), "k", idem.WithScope("ann"))
	testenv.Must(t, err)
	testenv.Must(t, op.Forget(t.Context(), "k", idem.WithScope("ann"), idem.IfUnchanged(seen)))
	if _, found, err := op.Inspect(t.Context(), "k"); found || err != nil {
		t.Errorf("got a record: %v, %v, want none", found, err)
	}
}

func TestStepOfAReleasedRecordOfTheFirstFormatIsNotRepeated(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithFirstFormat(true))
	charges := 0
	chargeAndTimeOut := func(ctx context.Context, _ time.Time) (int, error) {
		_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) {
			charges++
			return charges, nil
		})
		return 0, cmp.Or(err, context.DeadlineExceeded)
	}
	due := time.Date(2026, time.March, 1, 9, 30, 0, 0, time.FixedZone("", 3600))
	_, _ = idem.Execute(t.Context(), "k", func(ctx context.Context) (int, error) { return chargeAndTimeOut(ctx, due) },
		idem.On(op), withoutOwner, idem.WithFingerprint(due.Format(time.RFC3339))) // the first format kept the zone

	pay, err := idem.Wrap(op, "pay", func(time.Time) (string, error) { return "k", nil }, chargeAndTimeOut, idem.WithInputFingerprint())
	testenv.Must(t, err)
	for input, want := range map[time.Time]error{due: context.DeadlineExceeded, due.Add(time.Hour): idem.ErrMismatch} {
		if _, err := pay(t.Context(), input); !errors.Is(err, want) || charges != 1 {
			t.Errorf("%v: got %v after %d charges, want %v after one", input, err, charges, want)
		}
	}
}

// firstFormatRoute is a route whose scope had another name in the first format.
type firstFormatRoute struct{ idem.KeyOption }

func (firstFormatRoute) FirstFormatAddresses(present identity.Address) []identity.Address {
	return []identity.Address{{Key: present.Key, Scopes: []string{"old route"}}}
}

func TestCallsAndOperatorsFindTheFirstFormatWhereTheTransportSays(t *testing.T) {
	t.Parallel()
	op, pay := memoryOperation(t, idem.AtLeastOnce, idem.WithFirstFormat(true)), new(charge)
	wantCall(t, pay, op, nil, idem.WithScope("old route"), withoutOwner)

	wantCall(t, pay, op, nil, idem.WithScope("route"), firstFormatRoute{})
	_, found, err := op.Inspect(t.Context(), "pay-42", idem.WithScope("route"), firstFormatRoute{})
	if err != nil || !found || pay.Runs.Load() != 1 {
		t.Errorf("got a record: %v, and %v after %d runs; want a record after one run", found, err, pay.Runs.Load())
	}
}

// Resume doesn't search the first format's scope, so a stored input would keep the record forever.
func TestResumableCallLetsARecordOfTheFirstFormatExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithFirstFormat(true))
		_ = idem.Do(t.Context(), firstCart.ID, failWith(context.DeadlineExceeded), idem.On(op), withoutOwner)
		new(checkout).halfDone(t, op, idem.Resumable())

		time.Sleep(week)
		if _, found, err := op.Inspect(t.Context(), firstCart.ID); found || err != nil {
			t.Errorf("got a record: %v, %v, want none", found, err)
		}
	})
}

func TestForgetFindsAWrappedFunctionsRecordOfTheFirstFormat(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithFirstFormat(true))
	testenv.Must(t, idem.Do(t.Context(), firstCart.ID, nothing, idem.On(op), withoutOwner))
	testenv.Must(t, testenv.ErrorOf(idem.Wrap(op, "checkout", cartID, new(checkout).run, idem.WithoutFingerprint())))
	testenv.Must(t, op.Forget(t.Context(), firstCart.ID, inCheckout))
}
