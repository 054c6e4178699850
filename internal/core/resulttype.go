package core

import (
	"reflect"
	"sync"

	"github.com/idem-go/idem/internal/driverkit/firstformat"
	"github.com/idem-go/idem/internal/format/outcome"
)

// ResultType works out how to store results of type t, or fails if the codec can't. The check uses
// reflection and every call needs it, so the answer is cached for the operation's own codec.
func (op *Operation) ResultType(t reflect.Type, cfg *Config) (*outcome.Type, error) {
	if cfg.UsesOperationCodec {
		if known, ok := op.resultTypeCache.Load(t); ok {
			return known.(*outcome.Type), nil //nolint:forcetypeassert // nothing else is stored
		}
	}
	names := op.TypeNames[outcome.BaseType(t)]
	if names == nil {
		name := outcome.TypeName(t)
		names = append([]string{name}, firstformat.TypeNames(name)...)
	}
	known, err := outcome.NewType(cfg.Codecs.Write, t, names[0], names[1:]...)
	if err != nil {
		return nil, err
	}
	if err := op.Format.CheckType(known.Codec, t); err != nil {
		return nil, err
	}
	known.Fixed = op.TypeNames
	if cfg.UsesOperationCodec {
		op.resultTypeCache.Store(t, known)
	}
	return known, nil
}

// resetTypeCache starts a new cache after a change of codec, because each entry is valid for only
// one codec.
func (op *Operation) resetTypeCache() {
	if !op.Defaults.UsesOperationCodec {
		op.Defaults.UsesOperationCodec, op.resultTypeCache = true, new(sync.Map) // WithCodec in a call clears UsesOperationCodec
	}
}
