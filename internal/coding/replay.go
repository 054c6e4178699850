package coding

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// ResultFromRecord handles a call whose function didn't run. It decodes the stored result into the value
// that into points to, or returns the error that explains why there's no result, such as ErrInProgress.
func (c Coder) ResultFromRecord(ctx context.Context, into any, key driver.Key, record *driver.ClaimResult) error {
	switch record.Decision {
	case driver.DecisionInFlight:
		return c.InProgressError(record)
	case driver.DecisionUncertain:
		return c.OutcomeUnknownError(record)
	case driver.DecisionExpired:
		return c.NewError(api.ErrKeyExpired, nil)
	case driver.DecisionCompleted:
		return c.replay(ctx, into, key, record)
	default:
		return c.NewError(api.ErrStore, fmt.Errorf("driver bug: Claim returned unexpected decision %v", record.Decision))
	}
}

// replay gives a duplicate its outcome, either by decoding the stored result or by returning the stored
// failure.
func (c Coder) replay(ctx context.Context, into any, key driver.Key, record *driver.ClaimResult) error {
	plain, err := c.Op.Format.Open(key, record.Outcome)
	if err != nil {
		return c.NewError(api.ErrUnreadable, err)
	}
	// The usual record has the call's own codec and type, so it can skip the full parse.
	if payload, ok := c.ResultType.Cut(plain); ok {
		return c.decodeResult(into, c.ResultType.Codec, payload)
	}

	// What remains is a failure, or a result that was omitted or stored with another codec or type
	// name.
	o, err := envelope.Parse(plain)
	if err != nil {
		return c.NewError(api.ErrUnreadable, err)
	}
	_, needsNoResult := into.(*struct{})
	switch {
	case o.Kind == envelope.Failure:
		replayed := &api.ReplayedError{Name: o.Name, Message: o.Text, At: record.CompletedAt}
		if fields, isDecline := outcome.DeclineFields(&o); isDecline {
			if replayed.Err, err = c.Op.Format.DecodeDecline(o.Name, fields); err != nil {
				const advice = "correct it in the console, or with idem resolve --replace"
				return c.NewError(api.ErrUnreadable, fmt.Errorf("an operator recorded a failure, but %w; %s", err, advice))
			}
		} else if reader, ok := c.Config.Codecs.Named(o.Codec); ok {
			var renamed string
			renamed, replayed.Err = c.Op.Format.DecodeErrors(reader, o.Payload)
			if renamed != "" {
				return c.NewError(api.ErrUnreadable, fmt.Errorf("the function failed with the registered error %q, but %w; keep its old "+
					"name with `msgpack:\"Old,alias:New\"`, or with a json tag if you use codec.JSON", renamed, outcome.ErrRenamed))
			}
		}
		return c.replayThroughAdapter(into, key, core.Failed(replayed), func() error { return replayed })
	case o.Kind == envelope.Omitted && o.Text == envelope.OnlyCommitted:
		c.Op.Engine.NoteReplayOfCommit(ctx)

		// The record shows only that the function's own transaction committed (see
		// idem.WithOwnTransaction). Return an error even from Do, which needs no result, because the
		// transaction may have committed a decline.
		e := c.NewError(api.ErrResultOmitted, api.ErrOnlyCommitted)
		e.Detail = e.Err.Error()
		return e
	case needsNoResult:
		return nil
	case o.Kind == envelope.Omitted:
		return c.NewError(api.ErrResultOmitted, nil)
	case outcome.IsFromOperator(&o):
		return c.replayThroughAdapter(into, key, core.Succeeded(json.RawMessage(o.Payload)), func() error {
			return c.decodeIntoResult(into, func(v any) error { return outcome.DecodeOperatorOutcome(&o, v) })
		})
	}

	reader, err := codecForResult(c.Config, &o, c.ResultType)
	if err != nil {
		return c.NewError(api.ErrUnreadable, err)
	}
	if err := c.decodeResult(into, reader, o.Payload); err != nil {
		return err
	}
	// A result's text is the path of the data that its copy lacks.
	if o.Text != "" && !c.Op.Format.Unchecked[outcome.BaseType(reflect.TypeOf(into).Elem())] {
		reflect.ValueOf(into).Elem().SetZero()
		return c.NewError(api.ErrUnreadable, fmt.Errorf("the function succeeded, but the stored value omits %s; to read the rest, %s (see %s)",
			o.Text, AcceptLossHint(reflect.TypeOf(into).Elem()), lostFieldsURL))
	}
	return nil
}

// replayThroughAdapter lets a transport turn a stored failure, or a result that an operator
// entered, into its own response type. It falls back to unadapted if the adapter doesn't produce
// the call's result type.
func (c Coder) replayThroughAdapter(into any, key driver.Key, o core.Outcome, unadapted func() error) error {
	result, err := c.adaptOutcome(key, o)
	if err != nil {
		return c.NewError(api.ErrUnreadable, err)
	}
	if reflect.TypeOf(result) != reflect.TypeOf(into).Elem() {
		return unadapted()
	}
	reflect.ValueOf(into).Elem().Set(reflect.ValueOf(result))
	return nil
}

// decodeResult decodes a stored result. A renamed field would silently come back as zero, so it fails
// if one appears to be renamed.
func (c Coder) decodeResult(into any, reader codec.Codec, payload []byte) error {
	return c.decodeIntoResult(into, func(v any) error {
		dropped, err := outcome.Decode(reader, payload, v)
		if err != nil {
			return fmt.Errorf("%w; if a deployment changed the type, retry with the same key on the version that stored it", err)
		}
		if dropped == "" {
			return nil
		}

		return errors.New("the stored result has field " + api.QuoteTruncated(dropped) + ", which " + c.ResultType.Name + " lacks, " +
			"and is missing another; if a deployment renamed the field, keep its old name with `msgpack:\"Old,alias:New\"`, " +
			"or with a json tag if you use codec.JSON")
	})
}

// decodeIntoResult clears the result if f fails or panics, so that the caller never receives a
// half-decoded value along with idem.ErrUnreadable.
func (c Coder) decodeIntoResult(into any, f func(v any) error) error {
	if err := outcome.Guard(func() error { return f(into) }); err != nil {
		reflect.ValueOf(into).Elem().SetZero()
		return c.NewError(api.ErrUnreadable, err)
	}
	return nil
}

// codecForResult finds the codec for a stored result. Decoding a result of another type could
// yield a plausible but wrong value, so that's an error.
func codecForResult(cfg *core.Config, o *envelope.Outcome, t *outcome.Type) (codec.Codec, error) {
	c, ok := cfg.Codecs.Named(o.Codec)
	switch {
	case !t.Matches(o.Name):
		return nil, fmt.Errorf("the stored result has type %s, but the call returns %s; either two functions use this key, or a "+
			"deployment renamed the type without WithTypeName (see "+
			"https://github.com/idem-go/idem/blob/main/docs/how-to/deploy-a-change.md#give-a-type-a-fixed-name)", o.Name, t.Name)
	case !ok:
		return nil, fmt.Errorf("the result was stored with the %q codec; add it to WithCodec", o.Codec)
	}
	return c, nil
}
