package outcome

import (
	"crypto/sha256"
	"encoding/binary"
	"reflect"
	"slices"

	"github.com/idem-go/idem/internal/base/typename"
)

// Traces identify the errors that a failure wrapped by hashing each one's type and message. They
// let [errors.Is] find an error that isn't registered with the operation.
//
// They're stored after the failure's errors, in the same form but with an empty name. Earlier
// releases skip them, because no error has that name.
type Traces []errorHash

type errorHash [16]byte

// maxErrorHashes limits the size of a stored failure.
const maxErrorHashes = 64

// Traced is an error that represents a stored failure with traces.
type Traced interface{ Traces() Traces }

func hashError(err error) errorHash {
	t := reflect.TypeOf(err)
	sum := sha256.Sum256([]byte(typename.Stable(BaseType(t).PkgPath()) + "\x00" + typename.Stable(t.String()) + "\x00" + safeErrorText(err)))
	return errorHash(sum[:len(errorHash{})])
}

// Has reports whether the failure wrapped an error with the same type and message as target.
func (ts Traces) Has(target error) bool {
	return target != nil && slices.Contains(ts, hashError(target))
}

// appendErrorHashes appends the [Traces] of a failure: the hashes of the failure and of the errors
// that it wraps.
func appendErrorHashes(dst []byte, failure error) []byte {
	var all Traces
	walkErrors(failure, func(err error) bool {
		found := Traces{hashError(err)}
		if traced, ok := err.(Traced); ok {
			found = traced.Traces()
		}
		for _, t := range found {
			if len(all) < maxErrorHashes && !slices.Contains(all, t) {
				all = append(all, t)
			}
		}
		return len(all) < maxErrorHashes
	})

	dst = binary.AppendUvarint(dst, 0)
	dst = binary.AppendUvarint(dst, uint64(len(all)*len(errorHash{})))
	for _, t := range all {
		dst = append(dst, t[:]...)
	}
	return dst
}

// DecodeTraces returns the traces in the payload of a stored failure.
func DecodeTraces(payload []byte) (all Traces) {
	for name, data := range storedErrors(payload) {
		for name == "" && len(data) >= len(errorHash{}) {
			all = append(all, errorHash(data))
			data = data[len(errorHash{}):]
		}
	}
	return all
}
