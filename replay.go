package idem

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/internal/outcome/envelope"
)

// WithStrictResults makes a call or a step return [ErrUnreadable] if its stored result has a value that
// the type of the result no longer has a field for, while another field was not stored. That is what a
// renamed field looks like: it would be replayed as zero. It applies to MessagePack and JSON. Default:
// the result is returned, and [NoticeIgnoredField] reports the field.
func WithStrictResults() Option {
	return settingOption(func(s *settings, _ *Operation) error { s.strictResults = true; return nil })
}

// replay decodes a stored outcome.
func (c *call) replay(ctx context.Context, w work, key driver.Key, record *driver.ClaimResult) error {
	plain, err := c.op.format.Open(key, record.Outcome)
	if err != nil {
		return c.fail(ErrUnreadable, err)
	}
	if payload, ok := c.typ.Cut(plain); ok {
		return c.decodeResult(ctx, w, c.settings.codec, payload, c.settings.strictResults)
	}

	o, err := envelope.Parse(plain) // a failure, or a result that was omitted or stored with another codec or type name
	if err != nil {
		return c.fail(ErrUnreadable, err)
	}
	_, needsNoResult := w.result().(*struct{})
	switch {
	case o.Kind == envelope.Failure:
		replayed := &ReplayedError{Name: o.Name, Message: o.Text, At: record.CompletedAt}
		if reader, ok := c.settings.reader(o.Codec); ok {
			replayed.Err = c.op.format.DecodeErrors(reader, o.Payload)
		}
		return c.replayAdapted(w, key, Failed(replayed), func() error { return replayed })
	case needsNoResult:
		return nil
	case o.Kind == envelope.Omitted:
		return c.fail(ErrResultOmitted, nil)
	case outcome.IsFromOperator(&o):
		return c.replayAdapted(w, key, Succeeded(json.RawMessage(o.Payload)), func() error {
			return c.decode(w, func(v any) error { return outcome.DecodeFromOperator(o.Payload, v) })
		})
	}

	reader, match, err := c.settings.readerOf(&o, c.typ)
	if err != nil {
		return c.fail(ErrUnreadable, err)
	}
	return c.decodeResult(ctx, w, reader, o.Payload, c.settings.strictResults || match == outcome.Possibly)
}

// decodeResult decodes a stored result into w. If a field seems to have been renamed, it reports that,
// or returns an error if strict is true.
func (c *call) decodeResult(ctx context.Context, w work, reader codec.Codec, payload []byte, strict bool) error {
	return c.decode(w, func(v any) error {
		dropped, err := outcome.Decode(reader, payload, v)
		if err != nil || dropped == "" {
			return err
		}

		text := "the stored result has a value in the field " + quoteShort(dropped) + ", which " + c.typ.Name + " does not have, " +
			"and another field was not stored: if the field was renamed, name it in the tag of the new one, as in `msgpack:\",alias:Old\"` or `json:\"old\"`"
		if strict {
			return errors.New(text)
		}
		c.reportOnce(ctx, engine.NoticeIgnoredField, text)
		return nil
	})
}

// decode calls f with a pointer to the result of w. If f fails or panics, decode returns
// [ErrUnreadable], and the result is the zero value.
func (c *call) decode(w work, f func(v any) error) error {
	if err := outcome.Guard(func() error { return f(w.result()) }); err != nil {
		w.reset()
		return c.fail(ErrUnreadable, err)
	}
	return nil
}
