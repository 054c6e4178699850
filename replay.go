package idem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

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

// resultFromRecord turns a record of the store into what a duplicate gets. It decodes the stored result into
// w, or returns an error.
func (c *call) resultFromRecord(ctx context.Context, w anyTask, key driver.Key, record *driver.ClaimResult) error {
	switch record.Decision {
	case driver.DecisionInFlight:
		return c.inProgressError(record)
	case driver.DecisionUncertain:
		e := c.newError(ErrOutcomeUnknown, nil)
		e.Since, e.Attempt, e.Owner = record.ClaimedAt, record.Attempt, record.Owner
		if c.settings.Reconcile && c.settings.ReconcileAfter > 0 {
			e.RetryAfter = max(c.settings.UntilReconciling(record), time.Millisecond)
			e.Detail = "the function may have run, and it is too early to ask what happened; see WithReconcileAfter"
			return e
		}
		e.Final = true
		e.Detail = "the function may have run; find out what happened, and call Operation.Resolve"
		return e
	case driver.DecisionExpired:
		return c.newError(ErrKeyExpired, nil)
	case driver.DecisionCompleted:
		return c.replay(ctx, w, key, record)
	default:
		return c.newError(ErrStore, fmt.Errorf("the driver has a mistake: it answered a claim with %v", record.Decision))
	}
}

// replay decodes a stored outcome.
func (c *call) replay(ctx context.Context, w anyTask, key driver.Key, record *driver.ClaimResult) error {
	plain, err := c.op.outcomeFormat.Open(key, record.Outcome)
	if err != nil {
		return c.newError(ErrUnreadable, err)
	}
	if payload, ok := c.storedResultType.Cut(plain); ok {
		return c.decodeResult(ctx, w, c.settings.codec, payload, c.settings.strictResults)
	}

	o, err := envelope.Parse(plain) // a failure, or a result that was omitted or stored with another codec or type name
	if err != nil {
		return c.newError(ErrUnreadable, err)
	}
	_, needsNoResult := w.resultPtr().(*struct{})
	switch {
	case o.Kind == envelope.Failure:
		replayed := &ReplayedError{Name: o.Name, Message: o.Text, At: record.CompletedAt}
		if reader, ok := c.settings.codecByName(o.Codec); ok {
			replayed.Err = c.op.outcomeFormat.DecodeErrors(reader, o.Payload)
		}
		return c.replayThroughAdapter(w, key, Failed(replayed), func() error { return replayed })
	case needsNoResult:
		return nil
	case o.Kind == envelope.Omitted:
		return c.newError(ErrResultOmitted, nil)
	case outcome.IsFromOperator(&o):
		return c.replayThroughAdapter(w, key, Succeeded(json.RawMessage(o.Payload)), func() error {
			return c.decodeIntoResult(w, func(v any) error { return outcome.DecodeFromOperator(o.Payload, v) })
		})
	}

	reader, match, err := c.settings.codecForResult(&o, c.storedResultType)
	if err != nil {
		return c.newError(ErrUnreadable, err)
	}
	return c.decodeResult(ctx, w, reader, o.Payload, c.settings.strictResults || match == outcome.Possibly)
}

// decodeResult decodes a stored result into w. If a field seems to have been renamed, it reports that,
// or returns an error if strict is true.
func (c *call) decodeResult(ctx context.Context, w anyTask, reader codec.Codec, payload []byte, strict bool) error {
	return c.decodeIntoResult(w, func(v any) error {
		dropped, err := outcome.Decode(reader, payload, v)
		if err != nil || dropped == "" {
			return err
		}

		text := "the stored result has a value in the field " + quoteTruncated(dropped) + ", which " + c.storedResultType.Name + " does not have, " +
			"and another field was not stored: if the field was renamed, name it in the tag of the new one, as in `msgpack:\",alias:Old\"` or `json:\"old\"`"
		if strict {
			return errors.New(text)
		}
		c.reportOnce(ctx, engine.NoticeIgnoredField, text)
		return nil
	})
}

// decodeIntoResult calls f with a pointer to the result of w. If f fails or panics, it returns
// [ErrUnreadable], and the result is the zero value.
func (c *call) decodeIntoResult(w anyTask, f func(v any) error) error {
	if err := outcome.Guard(func() error { return f(w.resultPtr()) }); err != nil {
		w.resetResult()
		return c.newError(ErrUnreadable, err)
	}
	return nil
}

// codecForResult returns the codec that can decode the stored result o, and how certain it is that o has the
// type t. It returns an error if o has another type, or if the codec is not known.
func (s *settings) codecForResult(o *envelope.Outcome, t *outcome.Type) (codec.Codec, outcome.Match, error) {
	c, ok := s.codecByName(o.Codec)
	match := t.Match(o.Name)
	switch {
	case match == outcome.Other:
		return nil, match, fmt.Errorf("the stored result has the type %s, but the call returns a %s", o.Name, t.Name)
	case !ok:
		return nil, match, fmt.Errorf("the result was stored with the codec %q: add it to WithCodec", o.Codec)
	}
	return c, match, nil
}

// codecByName returns the codec with the given name.
func (s *settings) codecByName(name string) (codec.Codec, bool) {
	for _, c := range append([]codec.Codec{s.codec}, s.readCodecs...) {
		if c.Name() == name {
			return c, true
		}
	}
	for _, c := range [...]codec.Codec{codec.MessagePack(), codec.JSON(), codec.Raw()} {
		if c.Name() == name {
			return c, true
		}
	}
	return nil, false
}
