package core_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOperationThatNewHasNotMadeIsRefused(t *testing.T) {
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

// Adapters use these methods to recognize an operation that they must refuse.
func TestZeroOperationDescribesItselfWithoutPanicking(t *testing.T) {
	t.Parallel()
	op := new(idem.Operation)
	if op.Alias() != "" || op.Guarantee() != 0 || op.Driver() != nil || op.FailurePolicy() != 0 {
		t.Errorf("got %q, %v, %v, and %v, want zero values", op.Alias(), op.Guarantee(), op.Driver(), op.FailurePolicy())
	}
	if kind := op.Classify(idem.Permanent(errDeclined)); kind != idem.KindDomain {
		t.Errorf("got %v, want KindDomain", kind)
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
	op := memoryOperation(t, idem.AtLeastOnce)
	ttl, longest := idem.WithLeaseTTL(2*time.Hour), idem.WithMaxLease(3*time.Hour)
	for _, opts := range [][]idem.ExecuteOption{{ttl, longest}, {longest, ttl}} {
		if err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, append(opts, idem.On(op))...); err != nil {
			t.Error(err)
		}
	}
	err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op), ttl)
	wantError(t, err, idem.ErrConfig)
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
		{"k", []idem.ExecuteOption{idem.Alias("payments"), idem.Alias("refunds")}, idem.ErrConfig, "two aliases"},
		{"k", []idem.ExecuteOption{idem.WithOutcomeAdapter(nil)}, idem.ErrConfig, "WithOutcomeAdapter"},
		{"k", []idem.ExecuteOption{idem.IfUnchanged(idem.Record{State: driver.StateUncertain})}, idem.ErrConfig, "the record is empty"},
		{"k", []idem.ExecuteOption{idem.IfUnchanged(idem.Record{Fence: 1})}, idem.ErrConfig, "the record is empty"},
		{"k", []idem.ExecuteOption{idem.Alias("")}, idem.ErrConfig, "alias passed to the call must not be empty"},
		{"k", []idem.ExecuteOption{idem.WithScope("")}, idem.ErrConfig, "the scope must not be empty"},
		{"k", []idem.ExecuteOption{idem.IfUnchanged(idem.Record{Fence: 1, State: driver.StateUncertain})}, idem.ErrConfig, "applies only to Resolve"},
		{"k", []idem.ExecuteOption{idem.WithLeaseTTL(30)}, idem.ErrConfig, "did you mean 30*time.Second?"},
		{"k", []idem.ExecuteOption{idem.WithMaxLease(time.Second)}, idem.ErrConfig, "exceeds WithMaxLease"},
		{"k", []idem.ExecuteOption{idem.WithFingerprint(make(chan int))}, idem.ErrConfig, "use WithFingerprintBytes"},
		{"k", []idem.ExecuteOption{idem.WithFingerprint(receipt{}, "amuont")}, idem.ErrConfig, "none of the fields"},
		{"k", []idem.ExecuteOption{idem.WithFingerprint(json.RawMessage(`{"a":1,"a":2}`), "a")}, idem.ErrConfig, "duplicate member"},
		{"k", []idem.ExecuteOption{nil}, idem.ErrConfig, "an option must not be nil"},
	}
	for _, row := range rows {
		pay := new(charge)
		_, err := idem.Execute(t.Context(), row.key, pay.Run, append(row.opts, idem.On(op))...)
		wantError(t, err, row.reason)
		if !strings.Contains(err.Error(), row.says) {
			t.Errorf("%v\n\tdoes not say %q", err, row.says)
		}
		if pay.Runs.Load() != 0 || store.Claims.Load() != 0 {
			t.Fatalf("the store was asked before the call was refused: %v", err)
		}
	}
	_, err := idem.Execute[int](t.Context(), "k", nil, idem.On(op))
	wantError(t, err, idem.ErrConfig)
	wantError(t, idem.Do(t.Context(), "k", nil, idem.On(op)), idem.ErrConfig)
}

func TestCallWithATypeThatCannotBeStoredDoesNotRun(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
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
		res, err := idem.ExecuteResult(ctx, "k", new(charge).Run, opts...)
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
			got, err := idem.Execute(t.Context(), "k", pay.Run, append(scope, idem.On(op))...)
			if err != nil || got.Amount != i+1 {
				t.Fatalf("scope %d: %v, %v", i, got, err)
			}
		}
	}
}

func TestMethodsThatReturnAnErrorRejectAnInvalidOperation(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	for kind, op := range map[string]*idem.Operation{"nil": nil, "zero": {}} {
		_, withErr := op.With()
		_, _, inspectErr := op.Inspect(ctx, "k")
		var unknownErr error
		for _, err := range op.Unknown(ctx) {
			unknownErr = err
		}
		for method, err := range map[string]error{
			"With":       withErr,
			"Verify":     op.Verify(ctx),
			"Drain":      op.Drain(ctx),
			"Resume":     op.Resume(ctx),
			"ResumeOnce": op.ResumeOnce(ctx),
			"Inspect":    inspectErr,
			"Unknown":    unknownErr,
			"Resolve":    op.Resolve(ctx, "k", idem.NotRun()),
			"Correct":    op.Correct(ctx, "k", idem.NotRun()),
			"Forget":     op.Forget(ctx, "k"),
		} {
			if !errors.Is(err, idem.ErrConfig) {
				t.Errorf("%s of a %s operation returned %v, want ErrConfig", method, kind, err)
			}
		}
	}
}

func TestOperationWithOtherDefaultsHasTheSameKeys(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	long, err := op.With(idem.WithRetention(48*time.Hour), idem.WithLeaseTTL(time.Minute))
	testenv.Must(t, err)
	ran := 0
	for key, first := range map[string]*idem.Operation{"a": op, "b": long} {
		for _, next := range []*idem.Operation{first, op, long} {
			if err := idem.Do(t.Context(), key, func(context.Context) error { ran++; return nil }, idem.On(next)); err != nil {
				t.Error(key, err)
			}
		}
	}
	if ran != 2 {
		t.Error(ran, "runs, want one for each key")
	}
	for key, want := range map[string]time.Duration{"a": idem.DefaultRetention, "b": 48 * time.Hour} {
		rec, found, err := op.Inspect(t.Context(), key)
		if err != nil || !found || rec.LifeLeft > want || rec.LifeLeft < want-time.Hour {
			t.Errorf("%s is kept for %v, want %v (%v)", key, rec.LifeLeft, want, err)
		}
	}
}

func TestClassifierOfWithIsAskedFirst(t *testing.T) {
	t.Parallel()
	kinds := func(known map[string]idem.FailureKind) idem.Option {
		return idem.WithClassifier(func(err error) idem.FailureKind { return known[err.Error()] })
	}
	op, err := memoryOperation(t, idem.AtLeastOnce, kinds(map[string]idem.FailureKind{"a": idem.KindBug, "b": idem.KindBug})).
		With(kinds(map[string]idem.FailureKind{"a": idem.KindDomain}))
	testenv.Must(t, err)
	for text, want := range map[string]idem.FailureKind{"a": idem.KindDomain, "b": idem.KindBug, "c": idem.KindInfrastructure} {
		if got := op.Classify(errors.New(text)); got != want {
			t.Errorf("%s is %v, want %v", text, got, want)
		}
	}
}

func TestWrongOptionsOfWithAreRefused(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	for want, opts := range map[string][]idem.Option{
		"must not be nil":      {nil},
		"did you mean":         {idem.WithRetention(5)},
		"exceeds WithMaxLease": {idem.WithLeaseTTL(2 * time.Hour)},
	} {
		if _, err := op.With(opts...); !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %q", err, want)
		}
	}
	if _, err := (*idem.Operation)(nil).With(); !errors.Is(err, idem.ErrConfig) {
		t.Error(err)
	}
}

func TestReplayedFailureNamesTheTypeOfTheOriginalError(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain }))
	_, notFound := os.Open("/no such file")
	for want, failure := range map[string]error{
		"*fs.PathError": errors.Join(errors.New("first"), notFound),
		"":              errors.New("declined"),
	} {
		fails := func(context.Context) error { return failure }
		_ = idem.Do(t.Context(), "k"+want, fails, idem.On(op))
		err := idem.Do(t.Context(), "k"+want, fails, idem.On(op))
		if replayed, ok := errors.AsType[*idem.ReplayedError](err); !ok || replayed.Name != want {
			t.Errorf("%#v, want the name %q", err, want)
		}
	}
}

// Otherwise, a function that calls Drain would wait for itself.
func TestDrainDoesNotWaitForAnOrdinaryCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce)
		if err := idem.Do(t.Context(), "pay-42", op.Drain, idem.On(op)); err != nil {
			t.Errorf("Drain returned %v during a call, want nil", err)
		}
	})
}

func TestUnknownOutcomeExpiresUnderAtMostOnceWithARetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtMostOnce, idem.WithRetention(time.Hour))
		timedOut := charge{Err: context.DeadlineExceeded}
		began := time.Now()
		for _, call := range []struct {
			after    time.Duration
			wantRuns int64
		}{{0, 1}, {idem.StepRetention - time.Minute, 1}, {idem.StepRetention + time.Minute, 2}} {
			time.Sleep(call.after - time.Since(began))
			_, err := idem.Execute(t.Context(), "pay-42", timedOut.Run, idem.On(op))
			if got := timedOut.Runs.Load(); got != call.wantRuns {
				t.Errorf("after %v: got %d runs and %v, want %d runs", call.after, got, err, call.wantRuns)
			}
		}
	})
}

// YAML encoders read embedded fields even if they're unexported, so one without a tag would break a
// program that dumps its configuration.
func TestOperationHasNoFieldThatEncodersRead(t *testing.T) {
	t.Parallel()
	for _, field := range reflect.VisibleFields(reflect.TypeFor[idem.Operation]()) {
		if field.Anonymous && field.Tag.Get("yaml") != "-" || field.IsExported() {
			t.Errorf("%s is embedded or exported", field.Name)
		}
	}
}

func TestTransportsAreRefusedAtSetupIfTheyCannotWork(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	for _, err := range []error{
		idem.CheckResultType[receipt](nil),
		idem.CheckResultType[chan int](op),
		idem.AdaptOutcomes(op, "route", nil),
		idem.AdaptOutcomes(nil, "route", func(value any, _ error) (any, error) { return value, nil }),
	} {
		wantError(t, err, idem.ErrConfig)
	}
}
