// Released programs wrote and read the bytes in these tests, so never change them to match new
// code.

package outcome_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	omittedResult = "\x01\x00\x03\x00\x00\x00"
	jsonFailure   = "\x01\x00\x02\x04json"
	eofTrace      = "\x0a\x34\x8a\x8a\x81\xf1\x13\xf9\x65\x6d\x2d\x1e\xfb\x02\x4c\x9a"
	otherTrace    = "0123456789abcdef"
)

var paymentKey = driver.Key{Scope: "payments", ID: "k"}

func wantStored(t *testing.T, got []byte, plain string) {
	t.Helper()
	if want := envelope.Close([]byte(plain)); !bytes.Equal(got, want) {
		t.Errorf("got %+q, want %+q", got, want)
	}
}

// registered describes an error that's stored as "x", and that a replay decodes as restored.
func registered(original, restored, decodingErr error) []outcome.Error {
	return []outcome.Error{{
		Name:   "e",
		Type:   reflect.TypeOf(original),
		Match:  func(err error) bool { return err == original }, //nolint:errorlint // Format unwraps errors itself
		Encode: func(codec.Codec, error) ([]byte, error) { return []byte("x"), nil },
		Decode: func(codec.Codec, []byte) (error, error) { return restored, decodingErr },
	}}
}

type (
	codeError           struct{ Text, code string }
	addressError        struct{ Code int }
	loopError           struct{}
	tracedError         struct{ loopError }
	genericError[T any] struct{ error }
)

func (e *codeError) Error() string    { return e.Text }
func (e *addressError) Error() string { return fmt.Sprintf("%p", e) }
func (loopError) Error() string       { return "loop" }
func (e loopError) Unwrap() error     { return e }
func (tracedError) Unwrap() error     { return nil }
func (tracedError) Traces() outcome.Traces {
	return outcome.DecodeTraces([]byte("\x00\x20" + eofTrace + otherTrace))
}

func TestFailuresKeepTheirStoredBytes(t *testing.T) {
	t.Parallel()
	eof := registered(io.EOF, io.EOF, nil)
	coded := &codeError{"no", "51"}
	addressed := new(addressError)
	sentinel := registered(coded, io.EOF, nil)
	sentinel[0].Type = nil
	long := strings.Repeat("a", 255)
	for name, row := range map[string]struct {
		format      outcome.Format
		failure     error
		step, short bool
		want        string
	}{
		"at the limit":             {format: outcome.Format{Errors: eof, MaxResult: 7}, want: "\x01e\x03EOF\x01e\x01x"},
		"beyond the limit":         {format: outcome.Format{Errors: eof, MaxResult: 6}, want: "\x01e\x03EOF"},
		"at the store's limit":     {format: outcome.Format{Errors: eof, MaxStored: 263}, want: "\x01e\x03EOF\x01e\x01x"},
		"beyond the store's limit": {format: outcome.Format{Errors: eof, MaxStored: 262}, want: "\x01e\x03EOF"},
		"short":                    {format: outcome.Format{Errors: eof}, short: true, want: "\x01e\x03EOF"},
		"longest short message":    {failure: errors.New(long + "a"), short: true, want: "\x00\x80\x02" + long + "a"},
		"truncated message":        {failure: errors.New(long + "é"), short: true, want: "\x00\x82\x02" + long + "…"},
		"nil pointer":              {failure: (*codeError)(nil), want: strings.Repeat("\x17*outcome_test.codeError", 2)},
		"wraps itself":             {format: outcome.Format{Errors: eof}, failure: loopError{}, want: "\x16outcome_test.loopError\x04loop"},
		"undecodable":              {format: outcome.Format{Errors: registered(io.EOF, io.EOF, io.ErrNoProgress)}, want: "\x01e\x03EOF"},
		"matches a sentinel":       {format: outcome.Format{Errors: sentinel}, failure: coded, want: "\x01e\x02no\x01e\x01x"},
		"long type name":           {failure: genericError[page[page[page[page[item]]]]]{io.EOF}, want: "\x00\x03EOF"},
		"loses only a field": {
			format: outcome.Format{Errors: registered(coded, &codeError{Text: "no"}, nil)}, failure: coded, want: "\x01e\x02no\x01e\x01x",
		},
		"changes only its message": {
			format: outcome.Format{Errors: registered(addressed, new(addressError), nil), HideText: true}, failure: addressed, want: "\x01e\x00\x01e\x01x",
		},
		"step":              {step: true, want: "\x00\x03EOF\x00\x10" + eofTrace},
		"replayed step":     {step: true, failure: tracedError{}, want: "\x18outcome_test.tracedError\x04loop\x00\x20" + eofTrace + otherTrace},
		"step without room": {step: true, format: outcome.Format{MaxResult: 20}, want: "\x00\x03EOF"},
		"step without text": {step: true, format: outcome.Format{HideText: true}, want: "\x00\x00"},
		"short step":        {step: true, short: true, want: "\x00\x03EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			row.format.MaxResult = cmp.Or(row.format.MaxResult, 1000)
			encode := row.format.Failure
			if row.step {
				encode = row.format.StepFailure
			}
			got, _, err := encode(paymentKey, codec.JSON(), cmp.Or(row.failure, io.EOF), row.short)
			testenv.Must(t, err)
			wantStored(t, got, jsonFailure+row.want)
		})
	}
}

func TestStepFailureTracesItsFirst64DistinctErrors(t *testing.T) {
	t.Parallel()
	causes := []error{fmt.Errorf("no cause: %w", error(nil))}
	for i := range 61 {
		cause := fmt.Errorf("cause %d", i)
		causes = append(causes, cause, cause)
	}
	// The joined error counts too, which leaves room for only the first of tracedError's traces.
	causes = append(causes, tracedError{}, io.ErrNoProgress)
	format := outcome.Format{MaxResult: 10_000}
	stored, _, err := format.StepFailure(paymentKey, codec.JSON(), errors.Join(causes...), false)
	testenv.Must(t, err)
	parsed, err := envelope.Parse(stored[:len(stored)-envelope.SumSize])
	testenv.Must(t, err)

	traces := outcome.DecodeTraces(parsed.Payload)
	if len(traces) != 64 {
		t.Errorf("got %d traces, want 64", len(traces))
	}
	for target, want := range map[error]bool{io.EOF: true, io.ErrNoProgress: false, nil: false} {
		if got := traces.Has(target); got != want {
			t.Errorf("%v: got %t, want %t", target, got, want)
		}
	}
}

func TestOnlyIntactErrorsAreRestored(t *testing.T) {
	t.Parallel()
	format := outcome.Format{Errors: registered(io.EOF, io.EOF, nil)}
	for _, rest := range []string{"", "\x01e", "\x01e\x7fx", "\x00\x01x", "\x01f\x10" + eofTrace} {
		payload := []byte("\x01e\x01x" + rest)
		_, got := format.DecodeErrors(codec.JSON(), payload)
		if traces := outcome.DecodeTraces(payload); got != io.EOF || len(traces) > 0 { //nolint:errorlint // a single error isn't joined
			t.Errorf("%+q: got %#v and %d traces, want only io.EOF", payload, got, len(traces))
		}
	}

	format.Errors = registered(io.EOF, io.EOF, io.ErrNoProgress)
	_, restored := format.DecodeErrors(codec.JSON(), []byte("\x01e\x01x"))
	testenv.Must(t, restored)
}

type unchanged struct{}

func (unchanged) Name() string                             { return "t" }
func (unchanged) Seal(dst, data, _ []byte) ([]byte, error) { return append(dst, data...), nil }
func (unchanged) Open(dst, data, _ []byte) ([]byte, error) { return append(dst, data...), nil }

func TestResultsKeepTheirStoredBytes(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		format outcome.Format
		codec  codec.Codec
		values map[string]string
		want   string
	}{
		{outcome.Format{MaxResult: 2, MaxStored: 17}, codec.JSON(), nil, "\x01\x00\x01\x04json\x01T\x00{}"},
		{outcome.Format{MaxResult: 2, MaxStored: 16}, codec.JSON(), nil, omittedResult},
		{outcome.Format{MaxResult: 1, Transforms: []codec.Transform{unchanged{}}}, codec.JSON(), nil, "\x01\x01\x01t" + omittedResult},
		{outcome.Format{MaxResult: 2}, codec.Raw(), nil, "\x01\x00\x01\x07msgpack\x01T\x00\x80"},
		{outcome.Format{MaxResult: 2}, rejectsTypes{codec.JSON()}, nil, "\x01\x00\x01\x07msgpack\x01T\x00\x80"},
		{outcome.Format{MaxResult: 2}, codec.JSON(), map[string]string{"b": "", "a": "1"}, "\x01\x00\x01\x04json\x19with values, version 1: T\x0f1:a,1:1,1:b,0:,{}"},
	} {
		typ, err := outcome.NewType(row.codec, reflect.TypeFor[struct{}](), "T")
		testenv.Must(t, err)
		got, _, err := row.format.Result(paymentKey, typ.WithValues(row.values), new(struct{}))
		testenv.Must(t, err)
		wantStored(t, got, row.want)
	}
}

type rejectsTypes struct{ codec.Codec }

func (rejectsTypes) CheckType(reflect.Type) error { return codec.ErrUnsupportedType }

func TestOutcomeWithUnknownOrDamagedTransformsIsNotOpened(t *testing.T) {
	t.Parallel()
	format := outcome.Format{Transforms: []codec.Transform{unchanged{}}}
	for plain, want := range map[string]string{
		"\x01\x01\x01u" + omittedResult:              "add it to WithTransforms",
		"\x01\x01\x01t\x01\x01\x01t" + omittedResult: "applied twice",
		"\x01\x01\x7ft":                              "malformed",
		"\x01\x09" + strings.Repeat("\x01t", 9):      "malformed",
		"\x02\x00":                                   "newer format",
	} {
		testenv.WantMessage(t, testenv.ErrorOf(format.Open(paymentKey, envelope.Close([]byte(plain)))), want)
	}
}

func TestContextValuesAreReadOnlyInCompletePairs(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]map[string]string{"1:a,1:1,": {"a": "1"}, "1:a,": nil, "1:a,9:1,": nil} {
		_, got, err := outcome.CutValues(&envelope.Outcome{Name: "with values, version 1: T", Text: text})
		if !maps.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%s: got %v and %v, want %v, or an error if that's empty", text, got, err, want)
		}
	}
}
