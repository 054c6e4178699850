package classification_test

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/govalues/money"
	"github.com/shopspring/decimal"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// quietOperation returns an operation that fails the test if it has anything to report.
func quietOperation(t *testing.T, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) { t.Errorf("got the notice %v: %v, want none", n.Kind, n.Err) }}
	return stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, append(opts, idem.WithObserver(observer))...)
}

func replay[T any](t *testing.T, first T, opts ...idem.OperationOption) T {
	t.Helper()
	op := quietOperation(t, opts...)
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (T, error) { return first, nil }, idem.On(op))
	testenv.Must(t, err)
	second, err := idem.Execute(t.Context(), "k", func(context.Context) (T, error) { panic("it runs twice") }, idem.On(op))
	testenv.Must(t, err)
	return second
}

func TestResultOfStripeIsReplayed(t *testing.T) {
	t.Parallel()
	want, err := createPayment(t.Context(), responds(t, 200, `{"id": "pi_7", "amount": 500, "customer": "cus_1", "metadata": {"order": "7"},
		"last_payment_error": {"code": "card_declined", "source": {"id": "card_1", "object": "card", "last4": "0002"}}}`))
	testenv.Must(t, err)

	got := replay(t, want)
	if !reflect.DeepEqual(got.LastResponse.RawJSON, want.LastResponse.RawJSON) {
		t.Errorf("got the response %s, want %s", got.LastResponse.RawJSON, want.LastResponse.RawJSON)
	}
	got.LastResponse = nil // it has an unexported duration
	want.LastResponse = nil
	if !reflect.DeepEqual(got, want) { //nolint:govet // the errors inside are data
		t.Errorf("got %+v, want %+v", got, want)
	}

	want.LastPaymentError = nil
	if got := replay(t, want, idem.WithCodec(codec.JSON())); !reflect.DeepEqual(got, want) { //nolint:govet // the errors inside are data
		t.Errorf("JSON: got %+v, want %+v", got, want)
	}
}

func TestResultOfAWSIsReplayed(t *testing.T) {
	t.Parallel()
	want, err := createQueue(t.Context(), responds(t, 200, `{"QueueUrl": "orders"}`))
	testenv.Must(t, err)
	if got := *replay(t, want).QueueUrl; got != "orders" {
		t.Errorf("got %q, want orders", got)
	}
}

func TestDecimalIsReplayed(t *testing.T) {
	t.Parallel()
	want := decimal.RequireFromString("12.50")
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		if got := replay(t, want, idem.WithCodec(c)); !got.Equal(want) {
			t.Errorf("%s: got %v, want %v", c.Name(), got, want)
		}
	}
}

func TestAmountsOfLibrariesAreCompared(t *testing.T) {
	t.Parallel()
	pack := func(m proto.Message) *anypb.Any {
		packed, err := anypb.New(m)
		testenv.Must(t, err)
		return packed
	}
	for name, amount := range map[string]func(n int64) any{
		"money":   func(n int64) any { return money.MustNewAmount("EUR", n, 2) },
		"decimal": func(n int64) any { return decimal.New(n, -2) },
		"message": func(n int64) any { return wrapperspb.Int64(n) },
		"Any":     func(n int64) any { return pack(wrapperspb.Int64(n)) },
		"Any with a map": func(n int64) any {
			fields, err := structpb.NewStruct(map[string]any{"a": n, "b": 2, "c": 3, "d": 4, "e": 5})
			testenv.Must(t, err)
			return pack(pack(fields))
		},
	} {
		op := quietOperation(t)
		pay := func(n int64) error {
			return idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op), idem.WithFingerprint(struct{ Amount any }{amount(n)}))
		}
		for range 20 {
			if err := pay(5); err != nil {
				t.Fatalf("%s: the same amount got %v, want no error", name, err)
			}
		}
		if err := pay(900); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("%s: another amount got %v, want ErrMismatch", name, err)
		}
	}
}
