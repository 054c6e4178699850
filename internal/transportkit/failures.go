package transportkit

import (
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
)

// Failure is a decoded failure. It has the fields of an idem.ReplayedError.
type Failure struct {
	Name, Message string
	Err           error // the errors that are registered as replayable, or nil
}

// EncodeFailure encodes err as the operation would store it. named reports whether the encoding
// includes an error that's registered as replayable.
func EncodeFailure(op *core.Operation, err error) (stored []byte, named bool) {
	// If encoding fails, stored is a failure without details.
	stored, _, _ = op.Format.Failure(driver.Key{}, op.Defaults.Codecs.Write, err, false)
	return stored, DecodeFailure(op, stored).Err != nil
}

// DecodeFailure reverses EncodeFailure. It returns an empty failure if stored is unreadable.
func DecodeFailure(op *core.Operation, stored []byte) Failure {
	o, ok := open(op, driver.Key{}, stored)
	if !ok {
		return Failure{}
	}
	failure := Failure{Name: o.Name, Message: o.Text}
	if reader, ok := op.Defaults.Codecs.Named(o.Codec); ok {
		_, failure.Err = op.Format.DecodeErrors(reader, o.Payload)
	}
	return failure
}
