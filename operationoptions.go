package idem

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/internal/outcome/envelope"
)

// operationSetting is an option of [NewOperation] that a call cannot override.
type operationSetting func(op *Operation) error

func (operationSetting) operationOption() {}

// WithKeySpace sets the name under which the keys of the operation are stored. If you rename an
// operation, pass its old alias, so that it still finds its records. Different operations that
// share a store need different key spaces, even if they are in different programs. Default: the
// alias.
func WithKeySpace(s string) OperationOption {
	return operationSetting(func(op *Operation) error {
		if identity.Blank(s) {
			return errors.New("WithKeySpace: the key space is blank: leave the option out if you want to use the alias")
		}
		op.space = strings.Clone(s)
		return nil
	})
}

// WithMaxResultSize sets the largest size of an encoded result, in bytes. A larger result is
// returned to the caller but not stored, and a duplicate gets [ErrResultOmitted]. Default:
// [DefaultMaxResultSize].
func WithMaxResultSize(n int) OperationOption {
	return operationSetting(func(op *Operation) error {
		if n < 1 {
			return fmt.Errorf("WithMaxResultSize(%d): pass a number of bytes above 0", n)
		}
		op.format.MaxResult = n
		return nil
	})
}

// WithTombstone sets how long the store remembers that a key has run, after its outcome has
// expired. During that time a duplicate gets [ErrKeyExpired], and the function does not run again.
// A driver with [driver.FeatureErase] erases the outcome when it has expired.
// Default: the key is forgotten with its outcome, and the next call runs the function.
func WithTombstone(d time.Duration) OperationOption {
	return operationSetting(func(op *Operation) error {
		if !op.caps.Features.Has(driver.FeatureTombstone) {
			return fmt.Errorf("WithTombstone needs a driver that supports tombstones, and %s does not: leave it out or use another driver", op.caps.Name)
		}
		op.defaults.Tombstone = d
		return checkDuration("WithTombstone", d)
	})
}

// WithoutErrorText keeps the texts of failures out of the store, for example because they contain
// personal data. A duplicate then gets a failure without its text. The failure wraps only the
// errors that the operation names with [Replayable] or [ReplayableSentinel]. The fields of those
// errors are still stored. Default: texts are stored.
func WithoutErrorText() OperationOption {
	return operationSetting(func(op *Operation) error { op.format.HideText = true; return nil })
}

// WithTypeName sets the name that is stored with values of type T. With a fixed name, stored values
// stay readable when you rename the type or move it to another package. Values that were stored
// under one of the former names can be read as T too. If values were stored before you added this
// option, pass their default name in former, for example "example.com/shop.Receipt". A pointer to T
// has the same name as T. The name also holds where T is a part of the result's type, as in []T or
// Page[T]. Default: the import path and the name of the type.
func WithTypeName[T any](name string, former ...string) OperationOption {
	t := outcome.BaseType(reflect.TypeFor[T]())
	return operationSetting(func(op *Operation) error {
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
	return operationSetting(func(op *Operation) error {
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
		op.format.Transforms = slices.Clone(t)
		return nil
	})
}

// WithFingerprintKey computes fingerprints with HMAC-SHA256 and the given secret. Without the
// secret, somebody who can read the store cannot check whether a guessed request was sent. The
// secret must have at least 16 bytes. You can change it at any time, because fingerprints that were
// made with different secrets are not compared. Default: SHA-256 without a key.
func WithFingerprintKey(secret []byte) OperationOption {
	const shortest = 16
	return operationSetting(func(op *Operation) error {
		if len(secret) < shortest {
			return fmt.Errorf("WithFingerprintKey: the secret has %d bytes: use at least %d random ones", len(secret), shortest)
		}
		op.fingerprintKey = slices.Clone(secret)
		return nil
	})
}

// LocalCacheAge is how long an operation with [WithLocalCache] may return an outcome from memory
// before it asks the store again: one minute. So a process may return an outcome for up to a minute
// after another process has deleted it with [Operation.Forget].
const LocalCacheAge = engine.LocalCacheAge

// WithLocalCache keeps up to n outcomes of at most 16 KiB in memory, so that duplicates in this
// process do not ask the store. An outcome is kept in memory for at most [LocalCacheAge], and no
// longer than in the store. Fingerprints are still compared. The cache knows only keys: if the client
// of the store chooses a tenant by the context, add the tenant with [WithScope].
//
// [Operation.Forget] and [Operation.Resolve] remove an outcome from the cache of their own
// operation at once. Other operations and other processes may return the old outcome for up to
// LocalCacheAge. Default: off.
func WithLocalCache(n int) OperationOption {
	return operationSetting(func(op *Operation) error {
		if n < 1 {
			return fmt.Errorf("WithLocalCache(%d): pass the number of outcomes to keep, at least 1", n)
		}
		op.cacheSize = n
		return nil
	})
}

// WithLogger sets the logger for events that somebody may have to act on, such as a lost lease, an
// outcome that could not be stored, or a function that runs without protection. The store writes its own
// lines to the logger of the first of its operations that has one. Default: [slog.Default].
func WithLogger(l *slog.Logger) OperationOption {
	return operationSetting(func(op *Operation) error { op.logger = l; return errIfNil("WithLogger", l == nil) })
}
