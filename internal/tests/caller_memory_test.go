package tests_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// buffers lends strings and bytes as Fiber does: their memory is used again after the request.
type buffers struct{ lent [][]byte }

func (b *buffers) bytes(s string) []byte {
	b.lent = append(b.lent, []byte(s))
	return b.lent[len(b.lent)-1]
}

func (b *buffers) text(s string) string { return unsafe.String(&b.bytes(s)[0], len(s)) }

func (b *buffers) overwrite() {
	for _, lent := range b.lent {
		for i := range lent {
			lent[i] = 'x'
		}
	}
	b.lent = nil
}

func TestCallKeepsNoMemoryOfItsCaller(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]idem.OperationOption{
		"store": nil, "local cache": {idem.WithLocalCache(10)}, "raw codec": {idem.WithCodec(codec.Raw())}, "JSON": {idem.WithCodec(codec.JSON())},
	} {
		b := new(buffers)
		op, err := idem.New(idem.Alias(b.text("payments")), spy.New(t), idem.AtLeastOnce, append(opts, idem.WithKeySpace(b.text("space")))...)
		testenv.Must(t, err)
		b.overwrite()

		steps := 0
		for i, failure := range []error{context.DeadlineExceeded, nil, errDeclined, errDeclined} {
			res, err := idem.ExecuteResult(t.Context(), b.text("order-7"), func(ctx context.Context) ([]byte, error) {
				charge, _ := idem.Step(ctx, b.text("charge"), func(context.Context) ([]byte, error) {
					steps++
					return b.bytes("receipt"), nil
				})
				return charge, failure
			}, idem.On(op), idem.WithScope(b.text("north")), idem.WithFingerprintBytes(b.bytes("500 cents")),
				idem.WithOwner(func(context.Context) string { return b.text("pod-1") }))

			if i > 0 && (string(res.Value) != "receipt" || res.Owner != "pod-1" || res.Operation != "payments" || steps != 1) {
				t.Errorf("%s, call %d: got %q, %v from %q of %q after %d steps, want the first receipt", name, i, res.Value, err, res.Owner, res.Operation, steps)
			}
			b.lent = append(b.lent, res.Value)
			b.overwrite()
		}
	}
}

func TestWrappedFunctionKeepsNoMemoryOfItsCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, c := new(buffers), new(checkout)
		op := memoryOperation(t, idem.AtLeastOnce, savesTenant)
		fields := []string{b.text("Cents")}
		pay, err := idem.Wrap(op, b.text("checkout"), cartID, func(ctx context.Context, in cart) (string, error) {
			_, err := c.run(ctx, in)
			return in.ID + " of " + ctx.Value(tenantKey{}).(string), err
		}, idem.Resumable(), idem.WithScope(b.text("shop")), idem.WithInputFingerprint(fields...))
		testenv.Must(t, err)
		b.overwrite()
		fields[0] = "Missing"

		c.down.Store(true)
		_, _ = pay(ofTenant(t.Context(), b.text("north")), cart{ID: b.text("cart-7"), Cents: 500})
		c.down.Store(false)
		b.overwrite()
		resumeFor(t, op, time.Minute)

		if _, found, err := op.Inspect(t.Context(), "cart-7", inCheckout, idem.WithScope("shop")); !found {
			t.Errorf("the record is not under its name and its scope: %v", err)
		}
		if got, err := pay(ofTenant(t.Context(), "retry"), cart{ID: "cart-7", Cents: 500}); got != "cart-7 of north" {
			t.Errorf("got %q, %v, want the result of the resumed call", got, err)
		}
	})
}

func TestOutcomeIsStoredInTheBackgroundUnderItsOwnKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, store := new(buffers), spy.New(t)
		op := operationOn(t, store, idem.AtMostOnce)
		store.Set(&store.CompleteHook, spy.Fails)
		testenv.Must(t, idem.Do(t.Context(), b.text("order-7"), nothing, idem.On(op)))
		b.overwrite()

		store.Set(&store.CompleteHook, nil)
		testenv.Must(t, op.Drain(t.Context()))
		if !isStored(t, op, "order-7") {
			t.Error("the key has no outcome")
		}
	})
}
