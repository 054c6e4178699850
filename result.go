package idem

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/firstformat"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/internal/outcome/envelope"
)

// WithCodec sets the codecs for results. The first codec encodes new results. Any further codecs
// only decode results that are already stored. Results stored with a codec of package codec can
// always be read. Default: codec.MessagePack().
func WithCodec(write codec.Codec, read ...codec.Codec) Option {
	return settingOption(func(s *settings, _ *Operation) error {
		for _, c := range append([]codec.Codec{write}, read...) {
			if c == nil {
				return errIfNil("WithCodec", true)
			}
			if c.Name() == "" {
				return fmt.Errorf("WithCodec: the codec %T has no name: its method Name must return one that no other codec uses", c)
			}
		}
		s.codec, s.readCodecs, s.usesOperationCodec = write, slices.Clone(read), false
		return nil
	})
}

// WithMaxResultSize sets the largest size of an encoded result, in bytes. A larger result is
// returned to the caller but not stored, and a duplicate gets [ErrResultOmitted]. Default:
// [DefaultMaxResultSize].
func WithMaxResultSize(n int) OperationOption {
	return operationOnlyOption(func(op *Operation) error {
		if n < 1 {
			return fmt.Errorf("WithMaxResultSize(%d): pass a number of bytes above 0", n)
		}
		op.outcomeFormat.MaxResult = n
		return nil
	})
}

// WithTypeName sets the name that is stored with values of type T. With a fixed name, stored values
// stay readable when you rename the type or move it to another package. Values that were stored
// under one of the former names can be read as T too. If values were stored before you added this
// option, pass their default name in former, for example "example.com/shop.Receipt". A pointer to T
// has the same name as T. The name also holds where T is a part of the result's type, as in []T or
// Page[T]. Default: the import path and the name of the type.
//
// # Rare cases
//
// The major version in an import path is ignored: a Charge of example.com/sdk/v84 is read as one of
// example.com/sdk/v85. If a package declares several types with the same name inside functions,
// give each a fixed name.
//
// A value such as []T is stored with the Go name that T had then. If T was renamed since, and its
// old Go name is not in former, the value is still read. But if a field then looks renamed, the
// call returns [ErrUnreadable], even without [WithStrictResults].
func WithTypeName[T any](name string, former ...string) OperationOption {
	t := outcome.BaseType(reflect.TypeFor[T]())
	return operationOnlyOption(func(op *Operation) error {
		if identity.Blank(name) {
			return fmt.Errorf("WithTypeName[%v]: the name is blank: pass a name that you will not change, because it is stored", t)
		}
		if _, ok := op.typeNames[t]; ok {
			return fmt.Errorf("WithTypeName[%v]: this option is given twice for the type: leave one out", t)
		}
		if op.typeNames == nil {
			op.typeNames = map[reflect.Type][]string{}
		}
		op.typeNames[t] = cloneStrings(append([]string{name}, former...))
		return nil
	})
}

// WithTransforms sets functions that change the stored form of outcomes, including the texts of
// failures, for example to compress or encrypt them. They are applied in the given order, so
// compress before you encrypt. Each record contains the names of its transforms. If you remove a
// transform, calls whose stored outcome needs it return [ErrUnreadable]. Records that were stored
// without transforms can always be read. Default: none.
func WithTransforms(t ...codec.Transform) OperationOption {
	return operationOnlyOption(func(op *Operation) error {
		if len(t) == 0 || len(t) > envelope.MaxTransforms {
			return fmt.Errorf("WithTransforms has %d transforms: pass 1 to %d", len(t), envelope.MaxTransforms)
		}
		for i, transform := range t {
			if transform == nil {
				return errIfNil("WithTransforms", true)
			}
			name := transform.Name()
			if name == "" || slices.ContainsFunc(t[:i], func(o codec.Transform) bool { return o.Name() == name }) {
				return fmt.Errorf("WithTransforms: %T has the name %q: each transform needs its own name", transform, name)
			}
		}
		op.outcomeFormat.Transforms = slices.Clone(t)
		return nil
	})
}

// resultType returns how results of type t are stored. It returns an error if the codec cannot
// encode them.
func (op *Operation) resultType(t reflect.Type, s *settings) (*outcome.Type, error) {
	if s.usesOperationCodec {
		if known, ok := op.resultTypeCache.Load(t); ok {
			return known.(*outcome.Type), nil //nolint:forcetypeassert // nothing else is stored
		}
	}
	names := op.typeNames[outcome.BaseType(t)]
	if names == nil {
		name := outcome.TypeName(t)
		names = append([]string{name}, firstformat.TypeNames(name)...)
	}
	known, err := outcome.NewType(s.codec, t, names[0], names[1:]...)
	if err != nil {
		return nil, err
	}
	known.Fixed = op.typeNames
	if s.usesOperationCodec {
		op.resultTypeCache.Store(t, known)
	}
	return known, nil
}

// resetTypeCache gives op an empty cache of result types if its codec has changed. A cache is valid
// for only one codec.
func (op *Operation) resetTypeCache() {
	if !op.defaults.usesOperationCodec {
		op.defaults.usesOperationCodec, op.resultTypeCache = true, new(sync.Map) // WithCodec in a call clears usesOperationCodec
	}
}

// encodeResultOrFailure returns the bytes to store for an outcome: the failure if there is one, otherwise the
// value.
func (c *call) encodeResultOrFailure(key driver.Key, value any, failure error, omitDetails bool) (stored []byte) {
	f := &c.op.outcomeFormat
	var whole bool
	var err error
	switch {
	case failure != nil && c.parent != nil:
		stored, err = f.StepFailure(key, c.settings.codec, failure, omitDetails)
	case failure != nil:
		stored, err = f.Failure(key, c.settings.codec, failure, omitDetails)
	case omitDetails:
		return f.Omitted(key)
	default:
		stored, whole, err = f.Result(key, c.settings.codec, c.storedResultType, value)
	}
	if whole {
		c.reportUnstoredField(key, c.storedResultType, value, stored)
	}
	if err != nil {
		c.Notify(context.Background(), engine.Notice{
			Kind: engine.NoticeNotRecorded, Err: fmt.Errorf("the outcome cannot be encoded, so only the success is stored: %w", err),
		})
	}
	return stored
}

// reportUnstoredField sends a notice if the encoding stored lacks a part of value, such as an unexported field.
func (c *call) reportUnstoredField(key driver.Key, t *outcome.Type, value any, stored []byte) {
	if path := c.op.outcomeFormat.Loss(key, t, value, stored); path != "" {
		c.reportOnce(context.Background(), engine.NoticeIgnoredField, "the stored value does not keep "+path+", so a replay differs or fails: "+
			"export the field, give its type methods that encode and decode all of it, or give the field the tags `json:\"-\" msgpack:\"-\"`")
	}
}
