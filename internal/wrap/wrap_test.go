package wrap_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type payoutRequest struct {
	ID, Payee string
	Cents     int
}

// wrapPayout returns a function that adds a fee to its input, and pays the total in a step.
func wrapPayout(op *idem.Operation, c *charge, opts ...idem.WrapOption) (func(context.Context, *payoutRequest) (receipt, error), error) {
	return idem.Wrap(op, "payout", idem.KeyOf(func(r *payoutRequest) string { return r.ID }), func(ctx context.Context, r *payoutRequest) (receipt, error) {
		r.Cents++
		return idem.Step(ctx, "pay", c.Run)
	}, append(opts, idem.WithoutFingerprint())...)
}

func wholePayout(r *payoutRequest) idem.ExecuteOption { return idem.WithFingerprint(r) }

func TestFormerInputFingerprintAcceptsOnlyAnUnchangedRetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		former     func(*payoutRequest) idem.ExecuteOption
		cents      int
		wantReplay bool
	}{
		"the same request":      {wholePayout, 500, true},
		"another amount":        {wholePayout, 499, false},
		"no former fingerprint": {func(*payoutRequest) idem.ExecuteOption { return nil }, 500, false},
		"a panic":               {func(*payoutRequest) idem.ExecuteOption { panic("bug") }, 500, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := memoryOperation(t, idem.AtLeastOnce, idem.WithFingerprintKey([]byte("sixteen or more bytes")))
			var bank charge
			before, err := wrapPayout(op, &bank, idem.WithInputFingerprint())
			testenv.Must(t, err)
			after, err := wrapPayout(op, &bank, idem.WithInputFingerprint("Payee", "Cents"), idem.WithFormerInputFingerprint(c.former))
			testenv.Must(t, err)

			first, err := before(t.Context(), &payoutRequest{"old", "ann", 500})
			testenv.Must(t, err)
			retried, err := after(t.Context(), &payoutRequest{"old", "ann", c.cents})
			if replayed := err == nil && retried == first; replayed != c.wantReplay || bank.Runs.Load() != 1 {
				t.Errorf("got %v, %v after %d payments; want one payment, and a replay: %v", retried, err, bank.Runs.Load(), c.wantReplay)
			}
			testenv.Must(t, testenv.ErrorOf(after(t.Context(), &payoutRequest{"new", "ann", 500})))
		})
	}
}

func TestWrapRefusesAFormerInputFingerprintThatCannotWork(t *testing.T) {
	t.Parallel()
	for want, opts := range map[string][]idem.WrapOption{
		"requires WithInputFingerprint": {idem.WithFormerInputFingerprint(wholePayout)},
		"must not be nil":               {idem.WithInputFingerprint(), idem.WithFormerInputFingerprint[*payoutRequest](nil)},
		"takes string":                  {idem.WithInputFingerprint(), idem.WithFormerInputFingerprint(func(string) idem.ExecuteOption { return nil })},
	} {
		_, err := wrapPayout(memoryOperation(t, idem.AtLeastOnce), new(charge), opts...)
		wantError(t, err, idem.ErrConfig)
		testenv.WantMessage(t, err, want)
	}
}

type command struct {
	OrderID string `json:"orderId"`
	Cents   int
}

func TestWrappedFunctionRunsOncePerKey(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	key := idem.KeyOf(func(c command) string { return c.OrderID })
	runs := 0
	pay, err := idem.Wrap(op, "pay", key, func(_ context.Context, c command) (receipt, error) {
		runs++
		return receipt{Amount: c.Cents}, nil
	}, idem.WithInputFingerprint("Cents"), idem.WithRetention(time.Hour))
	testenv.Must(t, err)
	for range 2 {
		if got, err := pay(t.Context(), command{"o-1", 500}); err != nil || got.Amount != 500 || runs != 1 {
			t.Fatal(got, err, runs)
		}
	}
	_, err = pay(t.Context(), command{"o-1", 900})
	wantError(t, err, idem.ErrMismatch)
	_, err = pay(t.Context(), command{"", 900})
	wantError(t, err, idem.ErrInvalidKey)
}

func TestTwoWrappedFunctionsOfOneOperationDoNotShareKeys(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	key := func(c command) (string, error) { return c.OrderID, nil }
	for range 2 {
		for _, name := range []string{"charge", "refund"} {
			does := func(context.Context, command) (string, error) { return name, nil }
			one, err := idem.Wrap(op, name, key, does, idem.WithoutFingerprint())
			testenv.Must(t, err)
			if got, err := one(t.Context(), command{OrderID: "o-1"}); got != name || err != nil {
				t.Errorf("%s returned %q, %v", name, got, err)
			}
			many, err := idem.WrapBatch(op, name+" many", key, does, idem.WithoutFingerprint())
			testenv.Must(t, err)
			if got, errs := many(t.Context(), []command{{OrderID: "o-1"}}); got[0] != name || errs[0] != nil {
				t.Errorf("%s of a batch returned %q, %v", name, got, errs)
			}
		}
	}
	for _, name := range []string{"charge", "refund"} {
		if _, found, err := op.Inspect(t.Context(), "o-1", idem.WithScope(name)); !found || err != nil {
			t.Errorf("%s has no record in its scope: %v", name, err)
		}
	}
}

func TestWrapRefusesWrongArguments(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	key := idem.KeyFunc[command](func(c command) (string, error) { return c.OrderID, nil })
	fn := func(context.Context, command) (int, error) { return 0, nil }
	for says, err := range map[string]error{
		"the operation is nil":          testenv.ErrorOf(idem.Wrap(nil, "pay", key, fn, idem.WithoutFingerprint())),
		"the name is blank":             testenv.ErrorOf(idem.Wrap(op, " ", key, fn, idem.WithoutFingerprint())),
		"use KeyOf":                     testenv.ErrorOf(idem.Wrap(op, "pay", nil, fn, idem.WithoutFingerprint())),
		"the function must not be nil":  testenv.ErrorOf(idem.Wrap[command, int](op, "pay", key, nil, idem.WithoutFingerprint())),
		"remove the On or Alias":        testenv.ErrorOf(idem.Wrap(op, "pay", key, fn, idem.On(op), idem.WithoutFingerprint())),
		"remove the On or Alias option": testenv.ErrorOf(idem.Wrap(op, "pay", key, fn, idem.Alias("payments"), idem.WithoutFingerprint())),
		"did you mean":                  testenv.ErrorOf(idem.Wrap(op, "pay", key, fn, idem.WithLeaseTTL(30), idem.WithoutFingerprint())),
		"an option must not be nil":     testenv.ErrorOf(idem.Wrap(op, "pay", key, fn, nil, idem.WithoutFingerprint())),
		"the scope must not be empty":   testenv.ErrorOf(idem.Wrap(op, "pay", key, fn, idem.WithScope(""), idem.WithoutFingerprint())),
		"cannot store chan int":         testenv.ErrorOf(idem.Wrap(op, "pay", key, func(context.Context, command) (chan int, error) { return make(chan int), nil }, idem.WithoutFingerprint())),
	} {
		if wantError(t, err, idem.ErrConfig); !strings.Contains(err.Error(), says) {
			t.Errorf("%v\n\tdoes not say %q", err, says)
		}
	}
}

func TestFunctionDoesNotRunForAnInputWithoutAKey(t *testing.T) {
	t.Parallel()
	cause := errors.New("no order")
	pay, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "pay",
		func(command) (string, error) { return "", cause },
		func(context.Context, command) (int, error) { t.Error("the function ran"); return 0, nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	_, err = pay(t.Context(), command{})
	if wantError(t, err, idem.ErrInvalidKey); !errors.Is(err, cause) {
		t.Fatal(err)
	}
}

// orderID is a string type whose String method hides its value.
type orderID string

func (orderID) String() string { return "hidden" }

func TestKeyFunctionThatReturnsOnlyZerosIsAHazard(t *testing.T) {
	t.Parallel()
	const zeros = "00000000000000000000000000"
	itself := func(id string) (string, error) { return id, nil }
	var log testenv.Log
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	charge, err := idem.Wrap(op, "charge", itself, func(_ context.Context, id string) (string, error) { return id, nil })
	testenv.Must(t, err)
	announce, err := idem.Later(op, "announce", itself, func(context.Context, string) error { return nil })
	testenv.Must(t, err)

	for _, id := range []string{"00000000-0000-0000-0000-000000000007", zeros, zeros} {
		testenv.Must(t, errors.Join(testenv.ErrorOf(charge(t.Context(), id)), announce(t.Context(), id)))
	}
	testenv.Must(t, op.Drain(t.Context()))
	if len(log.Lines()) != 2 || len(log.Lines("hazard", "returned an unset ID", zeros)) != 2 {
		t.Errorf("got the log %q, want one hazard with the key for each function", log.Lines())
	}
}

func TestNilUUIDIsRefusedAsAKey(t *testing.T) {
	t.Parallel()
	itself := func(id string) (string, error) { return id, nil }
	forbidden := func(context.Context, string) error { t.Error("the function ran"); return nil }
	op := memoryOperation(t, idem.AtLeastOnce)
	charge, err := idem.Wrap(op, "charge", itself, func(ctx context.Context, id string) (int, error) { return 0, forbidden(ctx, id) })
	testenv.Must(t, err)
	announce, err := idem.Later(op, "announce", itself, forbidden)
	testenv.Must(t, err)

	const key = "00000000-0000-0000-0000-000000000000"
	for _, err := range []error{
		idem.Do(t.Context(), key, func(ctx context.Context) error { return forbidden(ctx, key) }, idem.On(op)),
		testenv.ErrorOf(charge(t.Context(), key)),
		announce(t.Context(), key),
	} {
		wantError(t, err, idem.ErrInvalidKey)
		testenv.WantMessage(t, err, "set the ID first")
	}
	testenv.Must(t, op.Drain(t.Context()))
}

func payWithABug(context.Context, int64) error { panic("bug") }

func TestPanicInABackgroundGoroutineIsLocatedWithoutItsInput(t *testing.T) {
	t.Parallel()
	const account = 0x4242424242
	key := func(int64) (string, error) { return "k", nil }
	var log testenv.Log
	op := stores.Operation(t, "payouts", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	enqueue, err := idem.Later(op, "job", key, payWithABug)
	testenv.Must(t, err)
	batch, err := idem.WrapBatch(op, "batch", key, func(ctx context.Context, to int64) (int, error) { return 0, payWithABug(ctx, to) })
	testenv.Must(t, err)

	testenv.Must(t, errors.Join(enqueue(t.Context(), account), op.Drain(t.Context())))
	defer func() {
		if p := recover(); p != "bug" {
			t.Errorf("got the panic %v, want the function's", p)
		}
		if len(log.Lines("function panicked", "payWithABug")) != 2 || len(log.Lines("4242424242")) != 0 {
			t.Errorf("got the log %q, want two stacks without arguments", log.Lines())
		}
	}()
	batch(t.Context(), []int64{account})
}

func TestKeyOfTakesStringsAndIntegers(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		key  idem.KeyFunc[int]
		want string
	}{
		"text":          {idem.KeyOf(func(in int) string { return fmt.Sprint("o-", in) }), "o-7"},
		"a text's type": {idem.KeyOf(func(in int) orderID { return orderID(fmt.Sprint("o-", in)) }), "o-7"},
		"number":        {idem.KeyOf(func(in int) int64 { return -int64(in) }), "-7"},
		"large number":  {idem.KeyOf(func(int) uint64 { return 1<<64 - 1 }), "18446744073709551615"},
		"empty is none": {idem.KeyOf(func(int) string { return "" }), ""},
		"zero is none":  {idem.KeyOf(func(int) int { return 0 }), ""},
	} {
		if got, err := row.key(7); err != nil || got != row.want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, row.want)
		}
	}
}

func TestDifferentPartsMakeDifferentKeys(t *testing.T) {
	t.Parallel()
	seen := map[string][]string{}
	for _, parts := range [][]string{
		{"a:b", "c"}, {"a", "b:c"}, {"a", "b", "c"}, {"abc"}, {"a,1:b"}, {"a", "b"}, {"b", "a"}, {"1:a,"}, {"\x00"}, {" "},
	} {
		key := idem.JoinKey(parts...)
		if other, ok := seen[key]; ok || key == "" {
			t.Errorf("%q and %q are both %q", parts, other, key)
		}
		seen[key] = parts
	}
	if idem.JoinKey() != "" || idem.JoinKey("a", "") != "" {
		t.Error("an empty part does not make the key empty")
	}
}

func TestOverlappingCallsKeepTheirOwnFingerprints(t *testing.T) {
	t.Parallel()
	first := payoutRequest{ID: "1", Cents: 100}
	second := payoutRequest{ID: "2", Cents: 200}

	// Scopes vary the number of options, because calls can only overwrite each other's in a slice
	// with spare capacity.
	for scopes := range 4 {
		var pay func(context.Context, payoutRequest) (int, error)
		overlapped := false
		overlapOnce := func(payoutRequest) idem.ExecuteOption {
			if !overlapped {
				overlapped = true
				_, _ = pay(t.Context(), second)
			}
			return nil
		}
		opts := []idem.WrapOption{idem.WithInputFingerprint("Cents"), idem.WithFormerInputFingerprint(overlapOnce)}
		for range scopes {
			opts = append(opts, idem.WithScope("shop"))
		}
		pay, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "pay", idem.KeyOf(func(r payoutRequest) string { return r.ID }),
			func(_ context.Context, r payoutRequest) (int, error) { return r.Cents, nil }, append(opts, idem.WithoutFingerprint())...)
		testenv.Must(t, err)

		for _, request := range []payoutRequest{first, first, second} {
			if got, err := pay(t.Context(), request); err != nil || got != request.Cents {
				t.Errorf("%d scopes: got %d and %v, want %d and no error", scopes, got, err, request.Cents)
			}
		}
	}
}
