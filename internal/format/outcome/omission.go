package outcome

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/value/shape"
)

// Omission describes a registered error, or one of its fields, that a stored failure lacks. It
// contains no data, so it's safe to log.
type Omission struct {
	Kind OmissionKind
	Name string // the error's registered name, or the field's path for OmittedField

	// Reason is the codec's explanation for OmittedUnencodable, or empty if that could contain
	// data.
	Reason string
}

// OmissionKind says what a stored failure lacks, and why.
type OmissionKind uint8

// The kinds of omission. After the last three, a replay lacks the whole error.
const (
	NothingOmitted     OmissionKind = iota
	OmittedField                    // the error is stored without a field that its message doesn't show
	OmittedUnencodable              // encoding or decoding the error failed
	OmittedMisleading               // the error's message shows something that isn't stored
	OmittedTooLarge                 // the failure exceeds a size limit
)

func (o Omission) dropsError() bool { return o.Kind != NothingOmitted && o.Kind != OmittedField }

// encode returns the error's stored form. It decodes that form again to find out what a replay
// would lack.
func (e matchedError) encode(c codec.Codec, unchecked map[reflect.Type]bool) (data []byte, omission Omission) {
	err := Guard(func() (err error) {
		data, err = e.registered.Encode(c, e.err)
		if err != nil {
			return err
		}
		decoded, err := e.registered.Decode(c, data)
		if err != nil {
			return err
		}
		omission = e.compare(c, decoded, unchecked)
		return nil
	})
	if err != nil {
		return nil, Omission{Kind: OmittedUnencodable, Name: e.registered.Name, Reason: codecReason(err)}
	}
	return data, omission
}

// codecReason returns err's message if it comes from a codec, whose messages name only fields and
// types. It returns "" for a panic or an error from a type's own methods, because those may quote
// the value.
func codecReason(err error) string {
	message := safeErrorText(err)
	switch err.(type) { //nolint:errorlint // a wrapper could add data to the message
	case *json.UnsupportedTypeError, *json.UnsupportedValueError:
		return message
	}
	if !errors.Is(err, codec.ErrUnsupportedType) && !strings.HasPrefix(message, "codec: ") {
		return ""
	}
	if method, _, panicked := strings.Cut(message, " panicked: "); panicked {
		return method + " panicked"
	}
	// Each distinct reason is logged and remembered, so a recursive type mustn't produce one for
	// every depth.
	return removePathCycles(message)
}

// compare returns what decoded lacks of the original error.
func (e matchedError) compare(c codec.Codec, decoded error, unchecked map[reflect.Type]bool) Omission {
	if e.registered.Type == nil { // a sentinel decodes to itself
		return Omission{}
	}
	original, restored := reflect.ValueOf(e.err), reflect.ValueOf(decoded)

	// A message can change although nothing was lost, for example if it prints a map or a time's
	// monotonic clock reading. But if something was lost, the error must be dropped. A saga that
	// found it without its cause could take another path, skip its refund, and still store the
	// decline as final.
	if safeErrorText(decoded) != e.err.Error() {
		if shape.Intact(original, restored) {
			return Omission{}
		}
		return Omission{Kind: OmittedMisleading, Name: e.registered.Name}
	}

	if !isCheckedForLoss(c) || !shape.ErrorMayLose(original.Type()) {
		return Omission{}
	}
	// Many errors keep a cause for the first caller's log, so a missing cause isn't worth a
	// warning.
	path, lost := lossToReport(shape.Comparison{Tag: c.Name(), SkipErrors: true, Unchecked: unchecked}, original, restored)
	if !lost {
		return Omission{}
	}
	return Omission{Kind: OmittedField, Name: BaseType(original.Type()).String() + removePathCycles(path)}
}
