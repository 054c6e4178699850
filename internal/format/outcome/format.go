// Package outcome converts a function's results and failures to and from their stored form. Package
// envelope describes the byte layout.
//
// Package codec's JSON and MessagePack codecs have a DecodeSkipping method, which [Decode] looks
// for. The method isn't part of codec.Codec, because Decode can search only those two formats for a
// renamed field.
package outcome

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/typename"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// Format specifies how an operation's outcomes are stored. It's safe for concurrent use.
type Format struct {
	MaxResult  int               // the largest encoded result, in bytes
	MaxStored  int               // the largest outcome that the driver can hold, in bytes, or 0 for no limit
	HideText   bool              // whether to leave error messages out of stored failures
	Transforms []codec.Transform // applied in this order
	Errors     []Error           // the errors that a replay can restore

	Unchecked map[reflect.Type]bool // see idem.WithUncheckedType
}

const (
	maxTruncatedTextSize = 256      // how many bytes of an error message are stored if it doesn't fit in full
	maxPooledBufferSize  = 64 << 10 // the largest buffer that is kept for another call, in bytes
)

// bufferPool holds buffers for encoding. The outcome is then copied into a slice of its exact
// length.
var bufferPool = sync.Pool{New: func() any { return new([]byte) }}

// Result returns the stored form of the result that v points to. If the result is too large or
// cannot be encoded, whole is false, and only the success is stored. err says why a result cannot
// be encoded.
func (f *Format) Result(key driver.Key, t *Type, v any) (stored []byte, whole bool, err error) {
	stored, whole, _, err = f.ResultAndLoss(key, t, v)
	return stored, whole, err
}

// ResultAndLoss is like [Format.Result], and also returns what the copy lacks. The loss's path is
// stored as the envelope's text, which earlier releases ignore. The copy is kept, so that a program
// can still accept the loss and read it.
func (f *Format) ResultAndLoss(key driver.Key, t *Type, v any) (stored []byte, whole bool, loss Loss, err error) {
	buf := bufferPool.Get().(*[]byte) //nolint:forcetypeassert // nothing else is stored
	defer bufferPool.Put(buf)
	var plain []byte
	err = Guard(func() (err error) {
		plain, err = t.Codec.Append(append((*buf)[:0], t.header...), v)
		return err
	})
	if err != nil {
		return f.Omitted(key), false, Loss{}, err
	}
	if cap(plain) <= maxPooledBufferSize {
		*buf = plain
	}
	if len(plain)-len(t.header) > f.MaxResult {
		return f.Omitted(key), false, Loss{}, nil
	}
	payload := plain[len(t.header):]
	loss = f.findLoss(t, v, payload)
	if loss.Path != "" {
		plain = append(envelope.AppendHeader(nil, envelope.Value, t.Codec.Name(), t.Name, loss.Path), payload...)
	}
	stored, err = f.Seal(key, append(make([]byte, 0, len(plain)+envelope.SumSize), plain...))
	if err != nil || f.exceedsStoreLimit(len(stored)) {
		return f.Omitted(key), false, Loss{}, err
	}
	return stored, true, loss, nil
}

// Omitted returns the stored form of a success without its result. If a transform fails, the
// outcome is stored without transforms, because it contains nothing to hide.
func (f *Format) Omitted(key driver.Key) []byte { return f.omitted(key, "") }

// OnlyCommitted is like [Format.Omitted] for a function that committed an enlisted transaction and
// left no outcome.
func (f *Format) OnlyCommitted(key driver.Key) []byte { return f.omitted(key, envelope.OnlyCommitted) }

// IsOnlyCommitted reports whether stored is readable and came from [Format.OnlyCommitted].
func (f *Format) IsOnlyCommitted(key driver.Key, stored []byte) bool {
	plain, err := f.Open(key, stored)
	if err != nil {
		return false
	}
	o, err := envelope.Parse(plain)
	return err == nil && o.Kind == envelope.Omitted && o.Text == envelope.OnlyCommitted
}

func (f *Format) omitted(key driver.Key, text string) []byte {
	plain := envelope.AppendHeader(nil, envelope.Omitted, "", "", text)
	if sealed, err := f.Seal(key, plain); err == nil {
		return sealed
	}
	return envelope.Close(plain)
}

// Failure encodes a failure's message and any registered errors that it contains. If short is true
// or the full encoding is too large, only the start of the message is stored. omissions lists the
// registered errors and fields that a replay will lack. If a transform fails, only the fact that
// there was a failure is stored, and err explains why.
func (f *Format) Failure(key driver.Key, c codec.Codec, failure error, short bool) (stored []byte, omissions []Omission, err error) {
	return f.encodeFailure(key, c, failure, short, false)
}

// StepFailure is like [Format.Failure], but also stores the failure's [Traces] if there's room. It
// omits them if HideText is set, because a message can be guessed from its hash.
func (f *Format) StepFailure(key driver.Key, c codec.Codec, failure error, short bool) (stored []byte, omissions []Omission, err error) {
	return f.encodeFailure(key, c, failure, short, !f.HideText)
}

func (f *Format) encodeFailure(key driver.Key, c codec.Codec, failure error, short, traced bool) (stored []byte, omissions []Omission, err error) {
	text, first, rest := "", ErrorType(failure), []byte(nil)
	if !f.HideText {
		text = strings.ToValidUTF8(safeErrorText(failure), "\uFFFD")
	}
	known := f.findRegisteredErrors(failure)
	if len(known) > 0 {
		first = known[0].registered.Name
		rest, omissions = f.appendErrors(nil, c, known)
	}
	if short || !f.failureFitsWhole(len(text)+len(rest)) {
		rest, omissions = appendSentinels(nil, known)
		if len(text) > maxTruncatedTextSize {
			text = strings.ToValidUTF8(text[:maxTruncatedTextSize], "") + "…"
		}
	}
	if traced && !short {
		if longer := appendErrorHashes(rest, failure); f.failureFitsWhole(len(text) + len(longer)) {
			rest = longer
		}
	}

	for _, form := range (failureForm{first, text, rest}).shrinking(len(known)) {
		stored, err = f.Seal(key, append(envelope.AppendHeader(nil, envelope.Failure, c.Name(), form.firstError, form.text), form.errors...))
		if err != nil {
			break
		}
		if !f.exceedsStoreLimit(len(stored)) {
			return stored, omissions, nil
		}
	}
	return envelope.Close(envelope.AppendHeader(nil, envelope.Failure, "", "", "")), nil, err
}

// failureForm is one way to store a failure.
type failureForm struct {
	firstError string // the name of the first registered error, or else the failure's type
	text       string
	errors     []byte // the encoded registered errors
}

// shrinking returns f and its smaller forms, for a store whose limit is too low even for a
// shortened failure. The message goes before any error that a caller could match.
func (f failureForm) shrinking(registeredErrors int) []failureForm {
	if registeredErrors > 1 {
		return []failureForm{f, {f.firstError, "", f.errors}, {f.firstError, "", nil}}
	}
	return []failureForm{f, {f.firstError, f.text, nil}, {f.firstError, "", nil}}
}

// failureFitsWhole reports whether a failure whose message and errors total n bytes can be stored
// in full.
func (f *Format) failureFitsWhole(n int) bool {
	return n <= f.MaxResult && !f.exceedsStoreLimit(n+maxTruncatedTextSize)
}

func (f *Format) exceedsStoreLimit(n int) bool { return f.MaxStored > 0 && n > f.MaxStored }

// Seal applies the transforms to an encoded outcome, and appends a checksum.
func (f *Format) Seal(key driver.Key, plain []byte) ([]byte, error) {
	if len(f.Transforms) == 0 {
		return envelope.Close(plain), nil
	}
	data, names := plain, make([]string, 0, len(f.Transforms))
	for _, t := range f.Transforms {
		err := Guard(func() (err error) {
			data, err = t.Seal(nil, data, []byte(key.String()))
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("transform %q: %w", t.Name(), err)
		}
		names = append(names, t.Name())
	}
	return envelope.Close(append(envelope.AppendTransformed(nil, names), data...)), nil
}

// Open verifies the checksum of a stored outcome, undoes its transforms, and returns the encoded
// outcome.
func (f *Format) Open(key driver.Key, stored []byte) ([]byte, error) {
	data, err := envelope.Open(stored)
	if err != nil || !envelope.IsTransformed(data) {
		return data, err
	}
	o, err := envelope.Parse(data)
	if err != nil {
		return nil, err
	}
	data = o.Payload
	for _, name := range slices.Backward(o.Transforms) {
		i := slices.IndexFunc(f.Transforms, func(t codec.Transform) bool { return t.Name() == name })
		if i < 0 {
			return nil, fmt.Errorf("the outcome was stored with the %q transform; add it to WithTransforms", name)
		}
		err = Guard(func() (err error) {
			data, err = f.Transforms[i].Open(nil, data, []byte(key.String()))
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("transform %q: %w", name, err)
		}
	}
	if envelope.IsTransformed(data) {
		return nil, errors.New("the stored outcome is malformed because its transforms were applied twice")
	}
	return data, nil
}

// safeErrorText returns err's message, or its type if the Error method panics, as it can for a nil
// pointer.
func safeErrorText(err error) (text string) {
	if Guard(func() error { text = err.Error(); return nil }) != nil {
		return typename.Stable(fmt.Sprintf("%T", err))
	}
	return text
}

// Guard calls f and turns a panic into an error. A panic in a codec, a transform or an error's
// methods must not prevent storing the outcome, or the user's function would run again.
func Guard(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return f()
}
