package outcome

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// operatorResultCodec is the codec of results that an operator has recorded. They are stored
// without a type name, because an operator does not know the types of the program.
const operatorResultCodec = "json"

// FromOperator returns the stored form of a result that an operator has recorded as JSON.
func FromOperator(result []byte) []byte {
	return envelope.Close(append(envelope.AppendHeader(nil, envelope.Value, operatorResultCodec, "", ""), result...))
}

// FailureFromOperator returns the stored form of a failure that an operator has recorded.
func FailureFromOperator(text string) []byte {
	return envelope.Close(envelope.AppendHeader(nil, envelope.Failure, "", "", text))
}

// IsEmptyJSON reports whether value is null, {}, or "", which decode into a zero value without an error.
func IsEmptyJSON(value []byte) bool {
	var members map[string]json.RawMessage
	return string(bytes.TrimSpace(value)) == `""` || json.Unmarshal(value, &members) == nil && len(members) == 0
}

// CheckAllFieldsGiven returns an error if an operator's result leaves out a field of the struct that
// it was decoded into, since that field would silently be zero. It ignores nested structs, and
// fields that encoding/json omits.
func CheckAllFieldsGiven(result []byte, decoded any) error {
	again, _ := json.Marshal(decoded) //nolint:errchkjson // such a type isn't checked
	all := nonNullMembers(again)
	// The operator may use either of a field's names, so only the numbers of fields are comparable.
	given := slices.DeleteFunc(nonNullMembers(result), func(name string) bool { return isOmitted(reflect.TypeOf(decoded), name, all) })
	if len(given) < len(all) || hasUnnamedZero(reflect.TypeOf(decoded), again, given) {
		return fmt.Errorf("the result must have all of these fields: %s", strings.Join(all, ", "))
	}
	return nil
}

// hasUnnamedZero reports whether a member of encoded is zero although none of the given names is its
// field's. That reveals a misspelled name that the type's own UnmarshalJSON ignored.
func hasUnnamedZero(t reflect.Type, encoded []byte, given []string) bool {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return false
	}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(encoded, &members) // any other value has none
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		inJSON, shown := namesOf(f)
		isZero := slices.Contains([]string{`0`, `""`, `false`}, string(members[inJSON]))
		return isZero && f.IsExported() &&
			!slices.ContainsFunc(given, func(name string) bool { return name == shown || strings.EqualFold(name, inJSON) })
	})
}

// isOmitted reports whether name is that of a field of t that encoding/json left out because of its
// tag. encoded has the names that it wrote.
func isOmitted(t reflect.Type, name string, encoded []string) bool {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		inJSON, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		inMessagePack, _, _ := strings.Cut(f.Tag.Get("msgpack"), ",")
		isOptional := inJSON == "-" || strings.Contains(options, "omit")
		inJSON = cmp.Or(inJSON, f.Name)
		return isOptional && !slices.Contains(encoded, inJSON) && (strings.EqualFold(name, inJSON) || name == cmp.Or(inMessagePack, f.Name))
	})
}

func nonNullMembers(object []byte) []string {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object, &members) // any other value has none
	maps.DeleteFunc(members, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	return slices.Sorted(maps.Keys(members))
}

// IsFromOperator reports whether o is a result that an operator has recorded.
func IsFromOperator(o *envelope.Outcome) bool {
	return o.Kind == envelope.Value && o.Codec == operatorResultCodec && o.Name == ""
}

// EnteredByOperator reports whether stored was recorded with the command or the console, as a
// result or as a failure.
func EnteredByOperator(stored []byte) bool {
	data, err := envelope.Open(stored)
	if err != nil {
		return false
	}
	o, err := envelope.Parse(data)
	_, isDecline := DeclineFields(&o)
	return err == nil && (IsFromOperator(&o) || isDecline || o.Kind == envelope.Failure && o.Codec == "")
}

// DecodeFromOperator decodes a result that an operator has recorded into v, a pointer. It returns
// an error if the result has a field that the type of v does not have, because the operator may
// have misspelt it. If v points to an empty struct, as in a call of idem.Do, any result is
// accepted. The result has the form of encoding/json, or the form in which operators are shown
// results.
func DecodeFromOperator(result []byte, v any) error {
	if _, none := v.(*struct{}); none {
		return nil
	}
	err := decodeStrictly(result, v)
	if err != nil && decodeAdminJSON(result, reflect.ValueOf(v).Elem()) {
		return nil
	}
	return err
}

func decodeStrictly(result []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(result))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("expected a single JSON value")
	}
	if name := ignoredShownName(result, reflect.TypeOf(v)); name != "" {
		return fmt.Errorf("json: unknown field %q", name)
	}
	return nil
}
