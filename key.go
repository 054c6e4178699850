package idem

import (
	"context"
	"errors"
	"reflect"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// KeyFunc returns the key of an input. [Wrap] takes one, and so do packages idemqueue and
// idemevent. For an input without a key, return "". The text of an ID that was never set, such as
// the nil UUID, is a key that all such inputs share; idem reports it with [NoticeHazard].
type KeyFunc[In any] func(in In) (string, error)

// KeyOf returns a [KeyFunc] for inputs that contain their key. Its argument extracts the key, which
// is a string or an integer:
//
//	idem.KeyOf(func(o Order) int64 { return o.ID })
//
// If the key is empty, 0 or an unset ID such as the nil UUID, the call returns [ErrInvalidKey].
// Write the KeyFunc yourself if it can fail, or if the key has several parts; see [JoinKey].
//
// The text of a zero ULID, KSUID, xid or ObjectID is an unset ID too.
func KeyOf[In any, K ~string | ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64](
	part func(in In) K,
) KeyFunc[In] {
	return func(in In) (string, error) {
		switch v := reflect.ValueOf(part(in)); {
		case v.IsZero(), v.Kind() == reflect.String && identity.Unset(v.String()):
			return "", nil
		case v.CanInt():
			return strconv.FormatInt(v.Int(), 10), nil
		case v.CanUint():
			return strconv.FormatUint(v.Uint(), 10), nil
		default:
			return v.String(), nil
		}
	}
}

// JoinKey joins several parts, such as a customer and an order, into one key. Different parts
// always give different keys: ("a:b", "c") and ("a", "b:c") do not collide. If there are no parts,
// or if one is empty, JoinKey returns "", and a call with that key returns [ErrInvalidKey].
func JoinKey(parts ...string) string {
	key := ""
	for _, part := range parts {
		if part == "" {
			return ""
		}
		key = identity.AppendPart(key, part)
	}
	return key
}

// withZeroIDNotice wraps a key function so that it reports IDs which were never set. Unlike [KeyOf], it does not refuse them,
// because a program may use such a key on purpose, for example a counter with leading zeros, and may have records under it.
func withZeroIDNotice[In any](op *Operation, name string, keyFunc KeyFunc[In]) KeyFunc[In] {
	return func(in In) (string, error) {
		key, err := keyFunc(in)
		if err == nil && identity.Unset(key) {
			c := call{op: op, settings: &op.defaults, key: key}
			c.reportOnce(context.Background(), engine.NoticeHazard, "the key function of "+strconv.Quote(name)+" has returned an ID that was never set, "+
				`so all such inputs count as duplicates of the first: use idem.KeyOf, which refuses them, or return "" for them`)
		}
		return key, err
	}
}

// WithKeySpace sets the name under which the keys of the operation are stored. If you rename an
// operation, pass its old alias, so that it still finds its records. Different operations that
// share a store need different key spaces, even if they are in different programs. Default: the
// alias.
func WithKeySpace(s string) OperationOption {
	return operationOnlyOption(func(op *Operation) error {
		if identity.Blank(s) {
			return errors.New("WithKeySpace: the key space is blank: leave the option out if you want to use the alias")
		}
		op.keySpace = strings.Clone(s)
		return nil
	})
}

// storedKey returns the stored form of the key, in the scope of the request.
func (r *requestIdentity) storedKey(op *Operation, key string) driver.Key {
	scope := op.storedScope
	if r.scope != "" {
		scope = identity.Shorten(r.scope)
	}
	return driver.Key{Scope: scope, ID: identity.Shorten(key)}
}
