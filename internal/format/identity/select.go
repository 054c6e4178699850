package identity

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/value/canonical"
	"github.com/idem-go/idem/internal/value/shape"
)

// selectFields returns only the named fields of doc, the JSON for v. A field that is absent is left
// out, so it differs from a field that is null.
func (c *jsonCorrector) selectFields(v reflect.Value, doc jsonNode, fields []string) (jsonNode, error) {
	chosen := make(map[string]jsonNode, len(fields))
	for _, field := range fields {
		current, found := doc, true
		for name := range strings.SplitSeq(field, ".") {
			// Opening only one level keeps "a" and "a.b" from sharing a map, which would then be
			// corrected twice.
			members, isObject := canonical.Open(current, 1).(map[string]jsonNode)
			if !isObject && current != canonical.Null {
				return nil, fmt.Errorf("cannot select fingerprint field %q because its parent is not a JSON object; "+
					"list the parent instead, or if it embeds a type such as time.Time, give that field a name", field)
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
	if len(chosen) == 0 && (doc == canonical.Null || !c.areEmptyStructFields(v, fields)) {
		return nil, fmt.Errorf("the value to fingerprint has none of the fields %q", fields)
	}
	return chosen, nil
}

// areEmptyStructFields reports whether v's type declares every selected field, and none of them
// holds data. The type alone isn't enough, because an IsZero method can make JSON omit a field that
// has a value.
func (c *jsonCorrector) areEmptyStructFields(v reflect.Value, fields []string) bool {
	for _, field := range fields {
		if certain, err := checkFieldExists(v.Type(), field); err != nil || !certain {
			return false
		}
		// The value is invalid if its path leads through a nil pointer.
		if value, _ := c.fieldByPath(v, field, rootLocation(v.Type())); holdsData(value) {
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

		m := currentNames.findField(t, name)
		if m == nil && mayHaveOtherMembers(t) {
			return false, nil
		}
		if m == nil {
			return false, fmt.Errorf("invalid fingerprint field %q: the JSON for %v has no member %q; use one of %q",
				field, t, name, jsonNamesOf(t))
		}
		t = m.Type
	}
	return true, nil
}

// mayHaveOtherMembers reports whether a struct's JSON may have members that aren't its fields.
func mayHaveOtherMembers(t reflect.Type) bool {
	return shape.JSONMethod(t, true) != "" || slices.ContainsFunc(currentNames.fieldsOf(t), func(m jsonField) bool { return m.holdsMembers })
}

func jsonNamesOf(t reflect.Type) (keys []string) {
	for _, m := range currentNames.fieldsOf(t) {
		if m.inJSON() {
			keys = append(keys, m.jsonName)
		}
	}
	return keys
}

// checkSelectedFields looks for the selected fields that doc, the result of selectFields for the
// request v, lacks.
func (c *jsonCorrector) checkSelectedFields(v reflect.Value, doc map[string]jsonNode, fields []string) error {
	for _, field := range fields {
		certain, err := checkFieldExists(v.Type(), field)
		if err != nil {
			return err
		}
		_, present := doc[field]
		if !present && !certain {
			c.uncomparedParts = append(c.uncomparedParts,
				fmt.Sprintf("fingerprint field %q is missing from a request; "+
					"check its name unless the field is optional"+changesFingerprintsText, field))
		}
		c.noteUnseenSelection(v, field, present)
	}
	return nil
}

// noteUnseenSelection follows a selected field's path through the request v itself, ignoring what
// its methods write. It notes the field if it holds data that its member can't have.
func (c *jsonCorrector) noteUnseenSelection(v reflect.Value, field string, present bool) {
	root := v.Type()
	var in reflect.Type
	addressable := false
	for name := range strings.SplitSeq(field, ".") {
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			addressable = v.Kind() == reflect.Pointer
			v = v.Elem()
		}
		switch v.Kind() {
		case reflect.Map:
			in = v.Type()
			v = c.entryByName(v, name)
			addressable = false
		case reflect.Struct:
			in = v.Type()
			index, found := findDeclaredField(in, name)
			if !found {
				v = c.inlineEntryByName(v, name)
				addressable = false
				continue
			}
			// Even a member with the right name isn't this field if an inherited method wrote it.
			if provider, ok := shape.Provider(in, shape.JSONMethod(in, addressable)); ok && provider.Index[0] != index[0] {
				present = false
			}
			v = shape.Field(v, index)
		default:
			return
		}
	}

	if !present && holdsData(v) && !c.isZeroByMethod(v, &valuePath{parent: typePath(root), punctuation: ".", name: field}) {
		text := unseenText(fmt.Sprintf("the listed field %q", field), fmt.Sprintf("the JSON for %v leaves it out", in),
			"list a member that the JSON has, or fingerprint a struct of your own")
		c.unseen = append(c.unseen, UnseenPart{Text: text, In: in, IsSet: true})
	}
}

// findDeclaredField returns the index of the field that a program means by name, which may be its
// name in Go instead of JSON.
func findDeclaredField(t reflect.Type, name string) (index []int, found bool) {
	if m := currentNames.findField(t, name); m != nil {
		return m.Index, true
	}
	if f, ok := t.FieldByName(name); ok {
		return f.Index, true
	}
	for _, m := range currentNames.fieldsOf(t) {
		// The field is unexported or ambiguous, or it's inside one with the embed option.
		if tagName, _, _ := strings.Cut(m.Tag.Get("json"), ","); tagName == name && name != "" || strings.HasSuffix(m.Name, "."+name) {
			return m.Index, true
		}
	}
	return nil, false
}

// correctSelectedFields corrects doc, the result of selectFields for the request v.
func (c *jsonCorrector) correctSelectedFields(v reflect.Value, doc map[string]jsonNode, at valueLocation) error {
	for field := range doc {
		value, inner := c.fieldByPath(v, field, at)
		if err := c.correctMember(value, doc, field, inner); err != nil {
			return err
		}
	}
	return nil
}

// noteInvalidSelectedText is [jsonCorrector.noteInvalidText] for the selected fields of v.
func (c *jsonCorrector) noteInvalidSelectedText(v reflect.Value, form []byte, fields []string) {
	if !shape.HasReplacement(form) {
		return
	}
	for _, field := range fields {
		value, at := v, rootLocation(v.Type())
		for name := range strings.SplitSeq(field, ".") {
			// A method can put any of its value's text in the selected member.
			if parent := pointee(value); !parent.IsValid() || shape.JSONMethod(parent.Type(), true) != "" {
				break
			}
			value, at = c.childByJSONName(value, name, at)
		}
		if at.addressable && value.CanAddr() {
			value = value.Addr()
		}
		c.noteInvalidText(value, form, at.path)
	}
}

func (c *jsonCorrector) fieldByPath(v reflect.Value, path string, at valueLocation) (reflect.Value, valueLocation) {
	for name := range strings.SplitSeq(path, ".") {
		v, at = c.childByJSONName(v, name, at)
	}
	return v, at
}

// childByJSONName returns v's field or map entry with the given JSON name. It returns the zero
// Value if MarshalJSON or MarshalText wrote v's JSON.
func (c *jsonCorrector) childByJSONName(v reflect.Value, name string, at valueLocation) (reflect.Value, valueLocation) {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		at.addressable = v.Kind() == reflect.Pointer
		v = v.Elem()
	}
	if !v.IsValid() || marshalMethod(v.Type(), at.addressable) != "" {
		return reflect.Value{}, at
	}

	at.isUnderMethod = at.isUnderMethod || shape.JSONMethod(v.Type(), at.addressable) != ""
	switch v.Kind() { //nolint:exhaustive // values of other kinds have no members
	case reflect.Struct:
		c.hasRenamedPart = c.hasRenamedPart || hasRenamedField(v.Type())
		if m := c.names.findField(v.Type(), name); m != nil {
			return shape.Field(v, m.Index), at.field(m.Name, at.addressable || m.viaEmbeddedPointer)
		}
		return c.inlineEntryByName(v, name), at.field(name, false)
	case reflect.Map:
		return c.entryByName(v, name), at.field(name, false)
	}
	return reflect.Value{}, at
}

// entryByName returns the entry of the map v with the given JSON name, or the zero Value.
func (c *jsonCorrector) entryByName(v reflect.Value, name string) reflect.Value {
	if key := v.Type().Key(); key.Kind() == reflect.String {
		return v.MapIndex(reflect.ValueOf(name).Convert(key))
	}
	for entry := v.MapRange(); entry.Next(); {
		if oldName, ok := oldMapKey(entry.Key()); ok && c.mapKey(entry.Key(), oldName) == name {
			return entry.Value()
		}
	}
	return reflect.Value{}
}

// inlineEntryByName is like entryByName for a map whose members appear among those of the struct v.
func (c *jsonCorrector) inlineEntryByName(v reflect.Value, name string) reflect.Value {
	for _, m := range c.names.fieldsOf(v.Type()) {
		if !m.holdsMembers || m.isDropped {
			continue
		}
		if entries := pointee(shape.Field(v, m.Index)); entries.Kind() == reflect.Map {
			return c.entryByName(entries, name)
		}
	}
	return reflect.Value{}
}
