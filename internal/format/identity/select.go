package identity

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/idem-go/idem/internal/value/canonical"
	"github.com/idem-go/idem/internal/value/shape"
)

// selectFields returns only the named fields of doc, the JSON for v. A field that is absent is left
// out, so it differs from a field that is null.
func selectFields(v reflect.Value, doc jsonNode, fields []string) (jsonNode, error) {
	chosen := make(map[string]jsonNode, len(fields))
	for _, field := range fields {
		current, found := doc, true
		for name := range strings.SplitSeq(field, ".") {
			// Opening only one level keeps "a" and "a.b" from sharing a map, which would then be
			// corrected twice.
			members, isObject := canonical.Open(current, 1).(map[string]jsonNode)
			if !isObject && current != canonical.Null {
				return nil, fmt.Errorf("cannot select fingerprint field %q because its parent is not a JSON object", field)
			}
			current, found = members[name]
			if !found {
				if err := checkFieldSpelling(name, members, fields); err != nil {
					return nil, err
				}
				break
			}
		}
		if found {
			chosen[field] = current
		}
	}
	// Unless the fields were omitted for being empty, selecting nothing would make different
	// requests match.
	if len(chosen) == 0 && (doc == canonical.Null || !areEmptyStructFields(v, fields)) {
		return nil, fmt.Errorf("the value to fingerprint has none of the fields %q", fields)
	}
	return chosen, nil
}

// areEmptyStructFields reports whether v's type declares every selected field, and none of them
// holds data. The type alone isn't enough, because an IsZero method can make JSON omit a field that
// has a value.
func areEmptyStructFields(v reflect.Value, fields []string) bool {
	for _, field := range fields {
		if certain, err := checkFieldExists(v.Type(), field); err != nil || !certain {
			return false
		}
		// The value is invalid if its path leads through a nil pointer.
		value, _ := fieldByPath(v, field, rootLocation(v.Type()))
		if value.IsValid() && !value.IsZero() && !isEmpty(value) {
			return false
		}
	}
	return true
}

var separatorRemover = strings.NewReplacer("_", "", "-", "", " ", "")

// checkFieldSpelling looks for a typo when an object lacks a selected name. It returns an error if
// the object has that name in another spelling, such as amount_due for amountDue, unless the other
// spelling is selected too.
func checkFieldSpelling(name string, members map[string]jsonNode, fields []string) error {
	selected := "." + strings.Join(fields, ".") + "."
	for other := range members {
		if strings.EqualFold(separatorRemover.Replace(other), separatorRemover.Replace(name)) && !strings.Contains(selected, "."+other+".") {
			return fmt.Errorf("fingerprint field %q is spelled %.64q in the request; use that spelling"+changesFingerprintsText, name, other)
		}
	}
	return nil
}

// HasField reports whether type t declares the selected field.
func HasField(t reflect.Type, field string) bool {
	certain, _ := checkFieldExists(t, field)
	return certain
}

// checkFieldExists returns an error if no value of type t can have the selected field. certain is
// false if the type alone doesn't settle it, as with a map.
func checkFieldExists(t reflect.Type, field string) (certain bool, err error) {
	for name := range strings.SplitSeq(field, ".") {
		t = shape.Deref(t)
		if t.Kind() != reflect.Struct || marshalMethod(t, true) != "" {
			return false, nil
		}

		m := findJSONField(t, name)
		if m == nil {
			return false, fmt.Errorf("invalid fingerprint field %q: the JSON for %v has no member %q; use one of %q",
				field, t, name, jsonNamesOf(t))
		}
		t = m.Type
	}
	return true, nil
}

func findJSONField(t reflect.Type, key string) *jsonField {
	fields := jsonFieldsOf(t)
	for i := range fields {
		if m := &fields[i]; m.inJSON() && m.jsonName == key {
			return m
		}
	}
	return nil
}

func jsonNamesOf(t reflect.Type) (keys []string) {
	for _, m := range jsonFieldsOf(t) {
		if m.inJSON() {
			keys = append(keys, m.jsonName)
		}
	}
	return keys
}

// correctSelectedFields corrects doc, the result of [selectFields] for the request v.
func (c *jsonCorrector) correctSelectedFields(v reflect.Value, doc map[string]jsonNode, fields []string, at valueLocation) error {
	for _, field := range fields {
		certain, err := checkFieldExists(v.Type(), field)
		if err != nil {
			return err
		}
		if _, present := doc[field]; !present && !certain {
			c.uncomparedParts = append(c.uncomparedParts,
				fmt.Sprintf("fingerprint field %q is missing from a request; "+
					"check its name unless the field is optional"+changesFingerprintsText, field))
		}
	}

	for field, part := range doc {
		value, inner := fieldByPath(v, field, at)
		c.reportInheritedMarshalers(value)
		corrected, err := c.correctValue(value, part, inner)
		if err != nil {
			return err
		}
		doc[field] = corrected
	}
	return nil
}

func fieldByPath(v reflect.Value, path string, at valueLocation) (reflect.Value, valueLocation) {
	for name := range strings.SplitSeq(path, ".") {
		v, at = childByJSONName(v, name, at)
	}
	return v, at
}

// childByJSONName returns v's field or map entry with the given JSON name. It returns the zero
// Value if a marshal method wrote v's JSON.
func childByJSONName(v reflect.Value, name string, at valueLocation) (reflect.Value, valueLocation) {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		at.addressable = v.Kind() == reflect.Pointer
		v = v.Elem()
	}
	switch {
	case !v.IsValid() || marshalMethod(v.Type(), at.addressable) != "":
	case v.Kind() == reflect.Struct:
		if m := findJSONField(v.Type(), name); m != nil {
			return shape.Field(v, m.Index), at.field(m.Name, at.addressable || m.viaEmbeddedPointer)
		}
	case v.Kind() == reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if keyName, ok := jsonMapKey(entry.Key()); ok && keyName == name {
				return entry.Value(), at.field(name, false)
			}
		}
	}
	return reflect.Value{}, at
}
