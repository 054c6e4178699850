package coding_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// declinedError is stored with its exported fields.
type declinedError struct {
	Code  string
	Limit int
}

func (e *declinedError) Error() string { return fmt.Sprintf("declined: %s over %d", e.Code, e.Limit) }

// stockError is stored with its method MarshalBinary.
type stockError struct{ item string }

func (e stockError) Error() string                   { return e.item + " is out of stock" }
func (e stockError) MarshalBinary() ([]byte, error)  { return []byte(e.item), nil }
func (e *stockError) UnmarshalBinary(b []byte) error { e.item = string(b); return nil }

// moodyError has a different text after decoding, because hidden is not stored.
type moodyError struct {
	Shown  string
	hidden string `msgpack:"-"`
}

func (e moodyError) Error() string { return e.Shown + e.hidden }

var errFrozen = errors.New("the account is frozen")

func replayables() []idem.OperationOption {
	return []idem.OperationOption{
		idem.Replayable[*declinedError]("payment_declined"),
		idem.Replayable[stockError]("out_of_stock"),
		idem.Replayable[moodyError]("moody"),
		idem.ReplayableSentinel("frozen", errFrozen),
	}
}

// manyFailures returns an error that contains several others, wrapped and joined.
func manyFailures() error {
	declined := fmt.Errorf("pay: %w", fmt.Errorf("gateway: %w", &declinedError{"limit", 500}))
	return fmt.Errorf("order 7: %w", errors.Join(declined, fmt.Errorf("ship: %w", stockError{"book"}), errFrozen))
}

// hasManyFailures returns an error if err does not contain all errors of manyFailures, or has a
// different text.
func hasManyFailures(err error) error {
	declined, ok := errors.AsType[*declinedError](err)
	if !ok || *declined != (declinedError{"limit", 500}) {
		return fmt.Errorf("no *declinedError in: %w", err)
	}
	if stock, ok := errors.AsType[stockError](err); !ok || stock.item != "book" {
		return fmt.Errorf("no stockError in: %w", err)
	}
	if !errors.Is(err, errFrozen) {
		return fmt.Errorf("no errFrozen in: %w", err)
	}
	if err.Error() != manyFailures().Error() {
		return fmt.Errorf("the text is: %w", err)
	}
	return nil
}

func TestReplayedFailureContainsTheNamedErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		op := memoryOperation(t, idem.AtLeastOnce, append(replayables(), idem.WithCodec(c))...)
		runs := 0
		for range 2 {
			err := idem.Do(t.Context(), "pay-42", func(context.Context) error { runs++; return manyFailures() }, idem.On(op))
			if err := hasManyFailures(err); err != nil || runs != 1 {
				t.Fatal(c.Name(), err, runs)
			}
		}
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op))
		var replayed *idem.ReplayedError
		if !errors.As(err, &replayed) || replayed.Name != "payment_declined" || replayed.Err == nil {
			t.Fatalf("%#v", err)
		}
	}
}

func TestOtherFailuresAreReplayedAsText(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	first := operationOn(t, store, idem.AtLeastOnce, replayables()...)
	for key, failure := range map[string]error{
		"another text":     moodyError{"shown", "hidden"},
		"not named at all": idem.Permanent(errors.New("plain")),
	} {
		_ = idem.Do(t.Context(), key, func(context.Context) error { return failure }, idem.On(first))
		err := idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(first))
		if replayed, ok := errors.AsType[*idem.ReplayedError](err); !ok || replayed.Err != nil || err.Error() != failure.Error() {
			t.Errorf("%s: %#v", key, err)
		}
	}
	_ = idem.Do(t.Context(), "renamed", func(context.Context) error { return manyFailures() }, idem.On(first))
	renamed := operationOn(t, store, idem.AtLeastOnce, idem.Replayable[*declinedError]("declined_v2"))
	err := idem.Do(t.Context(), "renamed", func(context.Context) error { return nil }, idem.On(renamed))
	replayed, ok := errors.AsType[*idem.ReplayedError](err)
	if !ok || replayed.Err != nil || replayed.Name != "payment_declined" || err.Error() != manyFailures().Error() {
		t.Errorf("renamed: %#v", err)
	}
}

func TestNamedFailuresAreDomainFailures(t *testing.T) {
	t.Parallel()
	wrapsTimeout := fmt.Errorf("%w: %w", &declinedError{"slow", 1}, context.DeadlineExceeded)
	infrastructure := func(error) idem.FailureKind { return idem.KindInfrastructure }
	for name, row := range map[string]struct {
		opt  idem.OperationOption
		err  error
		want driver.State
	}{
		"named, wraps a timeout": {nil, wrapsTimeout, driver.StateCompleted},
		"classifier":             {idem.WithClassifier(infrastructure), wrapsTimeout, driver.StateReleased},
		"not named":              {nil, errDeclined, driver.StateReleased},
	} {
		opts := replayables()
		if row.opt != nil {
			opts = append(opts, row.opt)
		}
		op := memoryOperation(t, idem.AtLeastOnce, opts...)
		_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return row.err }, idem.On(op))
		if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != row.want {
			t.Errorf("%s: the record is %v, want %v", name, rec.State, row.want)
		}
	}
}

func TestWithoutErrorTextStoresNoTexts(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtLeastOnce, append(replayables(), idem.WithoutErrorText())...)
	secret := fmt.Errorf("card 4111: %w", &declinedError{"limit", 500})
	_ = idem.Do(t.Context(), "named", func(context.Context) error { return secret }, idem.On(op))
	_ = idem.Do(t.Context(), "plain", func(context.Context) error { return idem.Permanent(errors.New("card 4111")) }, idem.On(op))
	for _, key := range []string{"named", "plain"} {
		res, err := store.Inspect(t.Context(), driver.InspectParams{Key: driver.Key{Scope: "payments", ID: key}})
		if err != nil || !res.Found || strings.Contains(string(res.Record.Outcome), "4111") {
			t.Errorf("%s: %q, %v", key, res.Record.Outcome, err)
		}
	}
	err := idem.Do(t.Context(), "named", func(context.Context) error { return nil }, idem.On(op))
	if e, ok := errors.AsType[*declinedError](err); !ok || err.Error() != e.Error() {
		t.Errorf("%#v", err)
	}
	if err := idem.Do(t.Context(), "plain", func(context.Context) error { return nil }, idem.On(op)); err == nil || err.Error() != "idem: an earlier run failed" {
		t.Error(err)
	}
}

func TestInvalidUTF8InAnErrorTextIsReplaced(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	for range 2 {
		_ = idem.Do(t.Context(), "k", func(context.Context) error { return idem.Permanent(errors.New("bad \xff byte")) }, idem.On(op))
	}
	err := idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op))
	if err == nil || err.Error() != "bad \uFFFD byte" {
		t.Error(err)
	}
}

func TestRenamedTypeReadsResultsOfItsFormerName(t *testing.T) {
	t.Parallel()
	type oldReceipt struct{ Amount int }
	type newReceipt struct {
		Amount int
		Note   string
	}
	store := stores.Memory(t)
	before := operationOn(t, store, idem.AtLeastOnce, idem.WithTypeName[oldReceipt]("receipt.v1"))
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (oldReceipt, error) { return oldReceipt{5}, nil }, idem.On(before))
	testenv.Must(t, err)
	call := func(opts ...idem.OperationOption) (*newReceipt, error) {
		op := operationOn(t, store, idem.AtLeastOnce, opts...)
		return idem.Execute(t.Context(), "k", func(context.Context) (*newReceipt, error) {
			t.Error("the function ran again")
			return nil, context.Canceled
		}, idem.On(op))
	}
	if got, err := call(idem.WithTypeName[newReceipt]("receipt.v2", "receipt.v1")); err != nil || got.Amount != 5 {
		t.Fatal(got, err)
	}
	_, err = call(idem.WithTypeName[newReceipt]("receipt.v2"))
	wantError(t, err, idem.ErrUnreadable)
	_, err = call()
	wantError(t, err, idem.ErrUnreadable)
	_, err = idem.New("p", store, idem.AtLeastOnce, idem.WithTypeName[newReceipt](""))
	wantError(t, err, idem.ErrConfig)
	_, err = idem.New("p", store, idem.AtLeastOnce, idem.WithTypeName[newReceipt]("a"), idem.WithTypeName[*newReceipt]("b"))
	wantError(t, err, idem.ErrConfig)
}

// looseDetailsError has a type that the codecs accept, although they can't store every value of it.
type looseDetailsError struct {
	Details map[string]any
	Note    failingNote
}

func (*looseDetailsError) Error() string { return "invalid" }

// failingNote can't be encoded unless it's empty, and quotes itself in the error.
type failingNote string

func (n failingNote) MarshalText() ([]byte, error) {
	if n != "" {
		return nil, errors.New(string(n))
	}
	return []byte("none"), nil
}

func (*failingNote) UnmarshalText([]byte) error { return nil }

func TestLogSaysWhyARegisteredErrorCannotBeEncodedWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	type violation struct{ Field string }
	type namedMap map[string]any
	detail := func(value any) *looseDetailsError {
		return &looseDetailsError{Details: map[string]any{"SECRET": value}}
	}

	for name, c := range map[string]struct {
		codec   codec.Codec
		failure *looseDetailsError
		want    string
	}{
		"struct":             {codec.MessagePack(), detail(violation{"SECRET"}), "Details[] of type coding_test.violation"},
		"named map":          {codec.MessagePack(), detail(namedMap{"SECRET": 1}), "Details[] of type coding_test.namedMap"},
		"struct in JSON":     {codec.JSON(), detail(violation{"SECRET"}), "Details[]"},
		"invalid UTF-8":      {codec.JSON(), detail("SECRET\xff"), "invalid UTF-8"},
		"NaN in JSON":        {codec.JSON(), detail(math.NaN()), "NaN"},
		"own method":         {codec.MessagePack(), &looseDetailsError{Note: "SECRET"}, "check that the codec supports its fields"},
		"own method in JSON": {codec.JSON(), &looseDetailsError{Note: "SECRET"}, "check that the codec supports its fields"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			op, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce,
				idem.WithLogger(log.Logger()), idem.WithCodec(c.codec), idem.Replayable[*looseDetailsError]("invalid"))
			testenv.Must(t, err)
			for _, key := range []string{"order-7", "order-8"} {
				if err := idem.Do(t.Context(), key, func(context.Context) error { return c.failure }, idem.On(op)); !errors.Is(err, c.failure) {
					t.Fatalf("got %v, want the function's error", err)
				}
			}

			warnings := log.Lines("ignored field")
			if len(warnings) != 1 || !strings.Contains(warnings[0], c.want) || strings.Contains(warnings[0], "SECRET") {
				t.Errorf("got the warnings %q, want one that contains %q and no data", warnings, c.want)
			}
		})
	}
}

type statusBase struct{ Status int }

// promotedError has no exported field of its own.
type promotedError struct{ statusBase }

func (e promotedError) Error() string { return fmt.Sprint("status ", e.Status) }

func TestPromotedFieldsOfAnErrorAreReplayed(t *testing.T) {
	t.Parallel()
	want := promotedError{statusBase{Status: 402}}
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithCodec(c), idem.Replayable[promotedError]("promoted"))
		for _, returned := range []error{want, errors.New("ran again")} {
			err := idem.Do(t.Context(), "k", func(context.Context) error { return returned }, idem.On(op))
			if got, _ := errors.AsType[promotedError](err); got != want {
				t.Errorf("%s: got %v, want %v", c.Name(), err, want)
			}
		}
	}
}

type expiredError struct{}

func (expiredError) Error() string { return "the card expired" }

// uncheckedCodec hides a codec's optional interfaces.
type uncheckedCodec struct{ codec.Codec }

func TestPointerWithMarshalBinaryAndErrorWithoutFieldsAreReplayed(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithCodec(uncheckedCodec{codec.JSON()}),
		idem.Replayable[*stockError]("out_of_stock"), idem.Replayable[expiredError]("expired"))
	_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return errors.Join(&stockError{"book"}, expiredError{}) }, idem.On(op))

	err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op))
	if stock, ok := errors.AsType[*stockError](err); !ok || stock.item != "book" || !errors.Is(err, expiredError{}) {
		t.Errorf("got %#v, want both registered errors", err)
	}
}

// causedError has a cause that only MessagePack leaves out.
type causedError struct {
	Code  string
	Cause error `msgpack:"-"`
}

func (e causedError) Error() string { return e.Code }

func TestErrorMayHaveACauseThatItsCodecLeavesOut(t *testing.T) {
	t.Parallel()
	_, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce, idem.WithCodec(codec.MessagePack()), idem.Replayable[causedError]("caused"))
	testenv.Must(t, err)
}

func TestWrongReplayablesAreRefused(t *testing.T) {
	t.Parallel()
	type secretive struct{ error }
	refused := func(says string, opts ...idem.OperationOption) {
		t.Helper()
		_, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce, opts...)
		if wantError(t, err, idem.ErrConfig); !strings.Contains(err.Error(), says) {
			t.Errorf("%v\n\tdoes not say %q", err, says)
		}
	}
	refused("blank", idem.Replayable[*declinedError](" "))
	refused("this name or type is already registered", idem.Replayable[*declinedError]("a"), idem.Replayable[stockError]("a"))
	refused("this name or type is already registered", idem.Replayable[stockError]("a"), idem.Replayable[stockError]("b"))
	refused("an interface", idem.Replayable[error]("a"))
	refused("an interface", idem.Replayable[interface {
		error
		json.Marshaler
	}]("a"))
	refused("codec: cannot store", idem.Replayable[secretiveError]("a"))
	refused("the error type has no exported fields to store", idem.Replayable[secretive]("a"))
	refused("pass a package-level error variable", idem.ReplayableSentinel("a", nil))
	refused("pass a package-level error variable", idem.ReplayableSentinel("a", oneWayError{}))
	refused("no UnmarshalBinary", idem.Replayable[oneWayError]("a"))
}

type secretiveError struct{ Cause error }

func (secretiveError) Error() string { return "secretive" }

// oneWayError lacks UnmarshalBinary.
type oneWayError []byte

func (e oneWayError) Error() string                  { return string(e) }
func (e oneWayError) MarshalBinary() ([]byte, error) { return e, nil }
