package wrap_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var invalidMemos = map[string]string{
	"over MaxResumableInput": strings.Repeat("x", idem.MaxResumableInput),
	"over WithMaxResultSize": strings.Repeat("x", idem.DefaultMaxResultSize),
	"Latin-1":                "Ren\xe9",
}

// transferUntilDone wraps fn so that every invalid memo is refused, by the fingerprint or the codec.
func transferUntilDone(t *testing.T, op *idem.Operation, fn func(context.Context) error, opts ...idem.WrapOption) func(transfer) error {
	t.Helper()
	send, err := idem.Wrap(op, "transfer", transferID, func(ctx context.Context, _ transfer) (bool, error) { return true, fn(ctx) },
		append(opts, idem.UntilDone(), idem.WithScope("ann"))...)
	testenv.Must(t, err)
	return func(in transfer) error { return testenv.ErrorOf(send(t.Context(), in)) }
}

func TestNewCallWithAnInputThatCanNeverBeStoredIsInvalid(t *testing.T) {
	t.Parallel()
	for name, memo := range invalidMemos {
		for _, opts := range [][]idem.WrapOption{
			{idem.WithInputFingerprint("ID", "Memo")},
			{idem.WithInputFingerprint("ID"), idem.WithCodec(codec.JSON())},
		} {
			runs := 0
			send := transferUntilDone(t, operationOn(t, stores.Memory(t), idem.AtLeastOnce), func(context.Context) error { runs++; return nil }, opts...)
			for range 2 {
				if err := send(transfer{ID: "t-1", Memo: memo}); !errors.Is(err, idem.ErrInvalidInput) || !errors.Is(err, idem.ErrConfig) || runs > 0 {
					t.Errorf("%s: got %v after %d runs, want ErrInvalidInput and ErrConfig", name, err, runs)
				}
			}
			testenv.Must(t, send(transfer{ID: "t-1", Memo: "corrected"}))
		}
	}
}

func TestInputIsNeverInvalidOnceItsKeysCallBegan(t *testing.T) {
	t.Parallel()
	for name, memo := range invalidMemos {
		for _, firstErr := range []error{nil, context.DeadlineExceeded} {
			for _, compared := range []string{"ID", "Memo"} {
				send := transferUntilDone(t, operationOn(t, stores.Memory(t), idem.AtLeastOnce), endsWith(firstErr), idem.WithInputFingerprint(compared))
				_ = send(transfer{ID: "t-1", Memo: "rent"})
				if err := send(transfer{ID: "t-1", Memo: memo}); errors.Is(err, idem.ErrInvalidInput) {
					t.Errorf("%s, after a call that ended with %v: got %v", name, firstErr, err)
				}
			}
		}
	}
}

func TestNestedCallsInvalidInputLeavesTheOuterCallPending(t *testing.T) {
	t.Parallel()
	for name, memo := range invalidMemos {
		inner := transferUntilDone(t, stores.Operation(t, "fees", stores.Memory(t), idem.AtLeastOnce), nothing, idem.WithInputFingerprint("Memo"))
		outer := transferUntilDone(t, operationOn(t, stores.Memory(t), idem.AtLeastOnce), func(context.Context) error {
			return inner(transfer{ID: "t-1", Memo: memo})
		}, idem.WithInputFingerprint("ID"))
		if err := outer(transfer{ID: "t-1"}); !errors.Is(err, idem.ErrPending) || errors.Is(err, idem.ErrInvalidInput) {
			t.Errorf("%s: got %v, want only ErrPending", name, err)
		}
	}
}

// A deployment can fix this mistake, so the client should keep retrying.
func TestTypeThatLosesDataIsNotTheClientsFault(t *testing.T) {
	t.Parallel()
	send := transferUntilDone(t, operationOn(t, stores.Memory(t), idem.AtLeastOnce), nothing, idem.WithInputFingerprint("ID"))
	if err := send(transfer{ID: "t-1", cents: 4000}); !errors.Is(err, idem.ErrConfig) || errors.Is(err, idem.ErrInvalidInput) {
		t.Errorf("got %v, want only ErrConfig", err)
	}
}

// evictingStore is a store whose Verify finds that it can lose inputs.
type evictingStore struct{ driver.Driver }

func (s *evictingStore) Unwrap() driver.Driver { return s.Driver }

func (*evictingStore) Verify(context.Context, driver.VerifyParams) (driver.VerifyResult, error) {
	return driver.VerifyResult{LosesInputs: errors.New("turn eviction off")}, nil
}

// The store's refusal is shared by all calls, including the retries of those that began.
func TestInvalidTextDoesNotTurnABadSetupIntoTheClientsFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, err := idem.New("payments", &evictingStore{stores.Memory(t)}, idem.AtLeastOnce, idem.WithLogger(new(testenv.Log).Logger()))
		testenv.Must(t, err)
		send := transferUntilDone(t, op, nothing, idem.WithoutFingerprint())
		for _, memo := range []string{"Ren\xe9", "rent"} {
			if err := send(transfer{ID: "t-1", Memo: memo}); !errors.Is(err, idem.ErrConfig) || errors.Is(err, idem.ErrInvalidInput) {
				t.Errorf("%q: got %v, want ErrConfig without ErrInvalidInput", memo, err)
			}
		}
	})
}

func TestInputIsNeverInvalidOnceItsCallBeganUnderAFormerKey(t *testing.T) {
	t.Parallel()
	former := idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, []string{"transfer", "ann"} })
	for name, memo := range invalidMemos {
		op := operationOn(t, stores.Memory(t), idem.AtLeastOnce)
		before := transferUntilDone(t, op, endsWith(context.DeadlineExceeded), idem.WithInputFingerprint("ID"))
		wantError(t, before(transfer{ID: "t-1", Memo: "rent"}), idem.ErrPending)

		after, err := idem.Wrap(operationOn(t, op.Driver(), idem.AtLeastOnce), "renamed", transferID,
			func(context.Context, transfer) (bool, error) { return true, nil }, idem.UntilDone(), idem.WithInputFingerprint("ID"), former)
		testenv.Must(t, err)
		if _, err := after(t.Context(), transfer{ID: "t-1", Memo: memo}); errors.Is(err, idem.ErrInvalidInput) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func BenchmarkRefusing100MB(b *testing.B) {
	op := stores.Operation(b, "payments", stores.Memory(b), idem.AtLeastOnce)
	send, err := idem.Wrap(op, "transfer", idem.KeyOf(func(t transfer) string { return t.ID }),
		func(context.Context, transfer) (bool, error) { return true, nil }, idem.UntilDone(), idem.WithInputFingerprint("ID", "Memo"))
	testenv.Must(b, err)
	huge := transfer{ID: "t-1", Memo: strings.Repeat("x", 100e6)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := send(b.Context(), huge); !errors.Is(err, idem.ErrInvalidInput) {
			b.Fatalf("got %v, want ErrInvalidInput", err)
		}
	}
}
