package wrap

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/format/identity"
)

// ErrNoFingerprint is why idem.Wrap refuses options that don't say whether to compare its input. A
// transport replaces it with advice for its own messages.
var ErrNoFingerprint = errors.New("a different input with the same key would receive the first one's result; pass WithInputFingerprint " +
	"with the fields that say who and how much, or WithoutFingerprint if a key's input never changes (neither changes your keys)")

var (
	errConstantFingerprint = errors.New("WithFingerprint is a constant here, so a different request would receive the first one's result; " +
		"to keep that behavior, replace it with WithoutFingerprint; otherwise use WithInputFingerprint" + rejectsRetriesText)
	errNoJobFingerprint = errors.New("a different job under a used key would be dropped without an error; pass WithInputFingerprint to refuse " +
		"it, with the fields that make two jobs different, or WithoutFingerprint to drop it (neither changes your keys or your waiting jobs)")
	errLostFields = errors.New("a later WithInputFingerprint replaces the earlier fields, so a different request could receive the " +
		"first one's result; to keep that behavior, remove the earlier option; otherwise list all the fields in one" + rejectsRetriesText)
)

const rejectsRetriesText = ", which rejects retries of earlier calls without WithFormerInputFingerprint (see " +
	"https://github.com/idem-go/idem/blob/main/docs/how-to/deploy-a-change.md#change-a-fingerprint)"

// This file refuses the inputs of wrapped functions and jobs that idem can't store or compare.

// checkFingerprintTellsInputsApart makes the checks of a fingerprint that need no input.
func (w *Func[In, Out]) checkFingerprintTellsInputsApart(r *call.Request) error {
	if w.fingerprint == nil {
		return call.CheckFingerprintSeesAll(w.op, r.UnseenParts) // any fingerprint is the same for every call
	}

	in := reflect.TypeFor[In]()
	unseen, err := identity.CheckType(in, w.fingerprint.fields...)
	if err != nil && !namesPayloadMethod(in, w.fingerprint.fields) {
		return err
	}
	if err := call.CheckFingerprintSeesAll(w.op, unseen); err != nil {
		return err
	}

	// With an interface as the input, Refund{5} would receive the result of Capture{5}. Comparing
	// the dynamic type would change stored fingerprints.
	if len(w.fingerprint.fields) > 0 || in.Kind() != reflect.Interface || in.NumMethod() == 0 || w.op.Format.Unchecked[in] {
		return nil
	}
	return fmt.Errorf("the fingerprint ignores an input's type, so one command can receive another's result; "+
		"if the key or a field names the command, pass idem.WithUncheckedType[%v]() to idem.New; otherwise add that name "+
		"first, which changes keys or fingerprints (see https://github.com/idem-go/idem/blob/main/docs/how-to/deploy-a-change.md)", in)
}

// checkInputIsCompared rejects opts if they compare less of the input than they appear to, or don't
// say whether to compare it. constant is the value passed to idem.WithFingerprint, if any.
func (w *Func[In, Out]) checkInputIsCompared(opts []api.WrapOption, constant any, isJob bool) error {
	input := reflect.TypeFor[In]()
	if w.fingerprint == nil && standsForInput(constant, input) {
		return errConstantFingerprint
	}
	isID := input.Kind() == reflect.String || reflect.Int <= input.Kind() && input.Kind() <= reflect.Float64
	if w.fingerprint == nil && constant == nil && !isID && !slices.Contains(opts, api.WrapOption(WithoutFingerprintOption{})) {
		if isJob {
			return errNoJobFingerprint
		}
		return ErrNoFingerprint
	}
	for _, o := range opts {
		if earlier, ok := o.(InputFingerprintOption); ok && w.fingerprint.wouldAddTo(earlier, input) {
			return errLostFields
		}
	}
	return nil
}

// standsForInput reports whether the program probably meant WithInputFingerprint when it passed v
// to WithFingerprint. That's the case if v is a field's name or an empty input. Any other value may
// be deliberate, such as a version or the customer for whom the function is wrapped.
func standsForInput(v any, input reflect.Type) bool {
	if name, ok := v.(string); ok {
		return name == "Data" || name == "Payload" || identity.HasField(input, name)
	}
	value := reflect.Indirect(reflect.ValueOf(v))
	return reflect.TypeOf(v) == input && value.Kind() == reflect.Struct && value.NumField() > 0 && value.IsZero()
}

// wouldAddTo reports whether the program probably meant o to add fields to the earlier option,
// although it replaces them. That's the case if both options list fields. It's not if the lists
// overlap, or if the earlier list names a field that this input lacks, because either suggests a
// deliberate replacement.
func (o InputFingerprintOption) wouldAddTo(earlier InputFingerprintOption, input reflect.Type) bool {
	for _, field := range earlier.fields {
		overlaps := func(f string) bool { return strings.HasPrefix(f+".", field+".") || strings.HasPrefix(field, f+".") }
		if !identity.HasField(input, field) || slices.ContainsFunc(o.fields, overlaps) {
			return false
		}
	}
	return len(earlier.fields) > 0 && len(o.fields) > 0
}
