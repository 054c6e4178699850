package apitest_test

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// declares is a driver with the given capabilities. It panics if a request is
// sent.
type declares struct {
	driver.Driver
	caps driver.Capabilities
}

func (d *declares) Capabilities() driver.Capabilities { return d.caps }

func TestOperationThatNewOperationHasNotMadeIsRefused(t *testing.T) {
	t.Parallel()
	op := new(idem.Operation)
	fn := func(context.Context, int) (int, error) { return 0, nil }
	_, _, inspect := op.Inspect(t.Context(), "pay-42")
	_, registry := idem.NewRegistry(op)
	_, wrap := idem.Wrap(op, "pay", func(int) (string, error) { return "", nil }, fn)
	for _, err := range []error{
		idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op)),
		op.Forget(t.Context(), "pay-42"), inspect, registry, wrap,
	} {
		wantError(t, err, idem.ErrConfig)
	}
}

// wrapper is a driver whose method Unwrap returns nil.
type wrapper struct{ driver.Driver }

func (wrapper) Unwrap() driver.Driver { return nil }

// holder has a comparable type, but == panics if it contains a slice.
type holder struct {
	driver.Driver
	any
}

func TestDriversThatCannotBeComparedAreRefused(t *testing.T) {
	t.Parallel()
	if _, err := idem.New("payments", wrapper{stores.Memory(t)}, idem.AtLeastOnce); err != nil {
		t.Error(err)
	}
	_, err := idem.New("payments", holder{stores.Memory(t), []int{}}, idem.AtLeastOnce)
	wantError(t, err, idem.ErrConfig)
}

func TestOptionsOfACallMayComeInAnyOrder(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce)
	ttl, longest := idem.WithLeaseTTL(2*time.Hour), idem.WithMaxLease(3*time.Hour)
	for _, opts := range [][]idem.ExecuteOption{{ttl, longest}, {longest, ttl}} {
		if err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, append(opts, idem.On(op))...); err != nil {
			t.Error(err)
		}
	}
	err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op), ttl)
	wantError(t, err, idem.ErrConfig)
}

func TestErrorsOfNewOperationSayWhatToChange(t *testing.T) {
	t.Parallel()
	memory := stores.Memory(t)
	caps := memory.Capabilities()
	with := func(change func(*driver.Capabilities)) driver.Driver {
		c := caps
		change(&c)
		return &declares{caps: c}
	}
	rows := []struct {
		alias idem.Alias
		d     driver.Driver
		g     idem.Guarantee
		opt   idem.OperationOption
		says  string
	}{
		{" ", memory, idem.AtLeastOnce, nil, "give the operation a name"},
		{"p", nil, idem.AtLeastOnce, nil, "open one"},
		{"p", (*idemmemory.Store)(nil), idem.AtLeastOnce, nil, "open one"},
		{"p", memory, idem.ExactlyOnce, nil, "the memory driver does not support ExactlyOnce"},
		{"p", newLedger(t), idem.ExactlyOnce, idem.WithoutCancel(), "their transaction blocks other calls; remove the option"},
		{"p", memory, 0, nil, "invalid guarantee"},
		{"p", with(func(c *driver.Capabilities) { c.Contract = 2 }), idem.AtLeastOnce, nil, "contract version 2"},
		{"p", with(func(c *driver.Capabilities) { c.Guarantees = driver.GuaranteeSet(3) }), idem.ExactlyOnce, nil, "does not implement driver.Transactor"},
		{"p", with(func(c *driver.Capabilities) { c.Guarantees = driver.GuaranteeSet(1) }), idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold), "PolicyHold requires AtMostOnce"},
		{"p", with(func(c *driver.Capabilities) { c.Features = 0 }), idem.AtLeastOnce, idem.WithTombstone(time.Hour), "does not support tombstones"},
		{"p", memory, idem.AtLeastOnce, idem.WithLeaseTTL(30), "did you mean 30*time.Second?"},
		{"p", memory, idem.AtLeastOnce, idem.WithLeaseTTL(0), "WithLeaseTTL(0s): the duration must be at least 1ms"},
		{"p", memory, idem.AtLeastOnce, idem.WithLeaseTTL(-time.Second), "WithLeaseTTL(-1s)"},
		{"p", memory, idem.AtLeastOnce, idem.WithLeaseTTL(idem.RetainForever), "a lease cannot last forever"},
		{"p", memory, idem.AtLeastOnce, idem.WithLeaseTTL(2 * time.Hour), "exceeds WithMaxLease (1h0m0s)"},
		{"p", memory, idem.AtLeastOnce, idem.WithRetention(0), "WithRetention(0s)"},
		{"p", memory, idem.AtLeastOnce, idem.WithFailureRetention(-1), "WithFailureRetention"},
		{"p", memory, idem.AtLeastOnce, idem.WithWait(-1), "WithWait"},
		{"p", memory, idem.AtLeastOnce, idem.WithTombstone(0), "WithTombstone(0s)"},
		{"p", memory, idem.AtLeastOnce, idem.WithMaxResultSize(0), "at least 1 byte"},
		{"p", memory, idem.AtLeastOnce, idem.WithKeySpace(""), "remove the option"},
		{"p", memory, idem.AtLeastOnce, idem.WithFailurePolicy(9), "invalid failure policy FailurePolicy(9)"},
		{"p", memory, idem.AtMostOnce, idem.WithFailurePolicy(idem.PolicyHold), "requires AtLeastOnce"},
		{"p", memory, idem.AtMostOnce, idem.WithFailOpen(), "requires AtLeastOnce"},
		{"p", memory, idem.AtLeastOnce, idem.WithClassifier(nil), "WithClassifier: the argument must not be nil"},
		{"p", memory, idem.AtLeastOnce, idem.WithCodec(nil), "WithCodec: a codec must not be nil"},
		{"p", memory, idem.AtLeastOnce, idem.WithLogger(nil), "WithLogger: the argument must not be nil"},
		{"p", memory, idem.AtLeastOnce, idem.OperationOption(nil), ""},
	}
	for _, row := range rows {
		var opts []idem.OperationOption
		if row.opt != nil {
			opts = append(opts, row.opt)
		} else if row.says == "" {
			opts, row.says = append(opts, nil), "an option must not be nil"
		}
		_, err := idem.New(row.alias, row.d, row.g, opts...)
		wantError(t, err, idem.ErrConfig)
		if !strings.Contains(err.Error(), row.says) {
			t.Errorf("%v\n\tdoes not say %q", err, row.says)
		}
	}
}

func TestWrongCallIsRefusedBeforeTheStoreIsAsked(t *testing.T) {
	t.Parallel()
	store := spy.New(t)
	op := operationOn(t, store, idem.AtLeastOnce)
	rows := []struct {
		key    string
		opts   []idem.ExecuteOption
		reason error
		says   string
	}{
		{"", nil, idem.ErrInvalidKey, "the key is blank"},
		{" \t", nil, idem.ErrInvalidKey, "the key is blank"},
		{"k", []idem.ExecuteOption{idem.On(nil)}, idem.ErrConfig, "On: the operation is nil"},
		{"k", []idem.ExecuteOption{idem.On(op)}, idem.ErrConfig, "On was passed more than once"},
		{"k", []idem.ExecuteOption{idem.Alias("payments")}, idem.ErrConfig, "both On and an alias"},
		{"k", []idem.ExecuteOption{idem.Alias("")}, idem.ErrConfig, "alias passed to the call must not be empty"},
		{"k", []idem.ExecuteOption{idem.WithScope("")}, idem.ErrConfig, "the scope must not be empty"},
		{"k", []idem.ExecuteOption{idem.IfUnchanged(idem.Record{Info: idem.Info{Fence: 1}, State: driver.StateUncertain})}, idem.ErrConfig, "apply only to Resolve"},
		{"k", []idem.ExecuteOption{idem.WithLeaseTTL(30)}, idem.ErrConfig, "did you mean 30*time.Second?"},
		{"k", []idem.ExecuteOption{idem.WithMaxLease(time.Second)}, idem.ErrConfig, "exceeds WithMaxLease"},
		{"k", []idem.ExecuteOption{idem.WithFingerprint(make(chan int))}, idem.ErrConfig, "use WithFingerprintBytes"},
		{"k", []idem.ExecuteOption{idem.WithFingerprint(receipt{}, "amuont")}, idem.ErrConfig, "none of the fields"},
		{"k", []idem.ExecuteOption{idem.WithFingerprint(json.RawMessage(`{"a":1,"a":2}`), "a")}, idem.ErrConfig, "duplicate member"},
		{"k", []idem.ExecuteOption{nil}, idem.ErrConfig, "an option must not be nil"},
	}
	for _, row := range rows {
		pay := new(charge)
		_, err := idem.Execute(t.Context(), row.key, pay.run, append(row.opts, idem.On(op))...)
		wantError(t, err, row.reason)
		if !strings.Contains(err.Error(), row.says) {
			t.Errorf("%v\n\tdoes not say %q", err, row.says)
		}
		if pay.runs.Load() != 0 || store.Claims.Load() != 0 {
			t.Fatalf("the store was asked before the call was refused: %v", err)
		}
	}
	_, err := idem.Execute[int](t.Context(), "k", nil, idem.On(op))
	wantError(t, err, idem.ErrConfig)
	wantError(t, idem.Do(t.Context(), "k", nil, idem.On(op)), idem.ErrConfig)
}

func TestCallWithATypeThatCannotBeStoredDoesNotRun(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce)
	refuses[chan int](t, op)
	refuses[func()](t, op)
	refuses[io.Reader](t, op)
	refuses[error](t, op)
	refuses[struct{ C chan int }](t, op)
	refuses[[]func()](t, op)
	refuses[map[string]*struct{ R io.Reader }](t, op)
	refuses[int](t, op, idem.WithCodec(codec.Raw()))
}

func refuses[T any](t *testing.T, op *idem.Operation, opts ...idem.ExecuteOption) {
	t.Helper()
	for range 2 { // the second call must refuse the type too
		_, err := idem.Execute(t.Context(), "k", func(context.Context) (v T, err error) {
			t.Error("the function ran")
			return v, nil
		}, append(opts, idem.On(op))...)
		wantError(t, err, idem.ErrConfig)
	}
}

func TestRegistryFindsOperationsByAlias(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	build := func(alias idem.Alias, opts ...idem.OperationOption) *idem.Operation {
		op := stores.Operation(t, alias, store, idem.AtLeastOnce, opts...)
		return op
	}
	orders, mails := build("orders"), build("mails")
	call := func(r *idem.Registry, opts ...idem.ExecuteOption) (idem.Alias, error) {
		ctx := t.Context()
		if r != nil {
			ctx = idem.ContextWithRegistry(ctx, r)
		}
		res, err := idem.ExecuteResult(ctx, "k", new(charge).run, opts...)
		return res.Operation, err
	}
	full, err := idem.NewRegistry(orders, mails)
	testenv.Must(t, err)
	if got, err := call(full); err != nil || got != "orders" {
		t.Error("no alias:", got, err)
	}
	if got, err := call(full, idem.Alias("mails")); err != nil || got != "mails" {
		t.Error("alias:", got, err)
	}
	if got, err := call(full, idem.On(mails)); err != nil || got != "mails" {
		t.Error("On:", got, err)
	}
	without, err := idem.NewRegistry(nil, mails)
	testenv.Must(t, err)
	for says, err := range map[string]error{
		`registered operations: "mails", "orders"`: testenv.ErrorOf(call(full, idem.Alias("letters"))),
		"has no default operation":                 testenv.ErrorOf(call(without)),
		"idem.ContextWithRegistry":                 testenv.ErrorOf(call(nil)),
		"rename the new one":                       testenv.ErrorOf(idem.NewRegistry(orders, build("orders", idem.WithKeySpace("o")))),
		"pass WithKeySpace to the new one":         testenv.ErrorOf(idem.NewRegistry(orders, build("other", idem.WithKeySpace("orders")))),
		"NewRegistry: an operation is nil":         testenv.ErrorOf(idem.NewRegistry(nil, nil)),
	} {
		wantError(t, err, idem.ErrConfig)
		if !strings.Contains(err.Error(), says) {
			t.Errorf("%v\n\tdoes not say %q", err, says)
		}
	}
	if err := full.Verify(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestEqualKeysInDifferentScopesAreDifferentKeys(t *testing.T) {
	t.Parallel()
	store, pay := stores.Memory(t), new(charge)
	op := operationOn(t, store, idem.AtLeastOnce)
	scopes := [][]idem.ExecuteOption{
		nil,
		{idem.WithScope("a")},
		{idem.WithScope("b")},
		{idem.WithScope("a"), idem.WithScope("b")},
		{idem.WithScope("ab")},
		{idem.WithScope("b"), idem.WithScope("a")},
		{idem.WithScope("1:a,")},
	}
	for i, scope := range scopes {
		for range 2 {
			got, err := idem.Execute(t.Context(), "k", pay.run, append(scope, idem.On(op))...)
			if err != nil || got.Amount != i+1 {
				t.Fatalf("scope %d: %v, %v", i, got, err)
			}
		}
	}
}

func TestReconcileIsRefusedIfItCannotWork(t *testing.T) {
	t.Parallel()
	opt := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })
	_, err := idem.New("p", newLedger(t), idem.ExactlyOnce, opt, reconcileAtOnce)
	wantError(t, err, idem.ErrConfig)
	_, err = idem.New("p", stores.Memory(t), idem.AtMostOnce, idem.WithReconcile(nil), reconcileAtOnce)
	wantError(t, err, idem.ErrConfig)
	caps := stores.Memory(t).Capabilities()
	caps.Features = 0
	_, err = idem.New("p", &declares{caps: caps}, idem.AtMostOnce, opt, reconcileAtOnce)
	wantError(t, err, idem.ErrConfig)
}
