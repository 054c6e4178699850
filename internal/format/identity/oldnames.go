package identity

import (
	"encoding"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/idem-go/idem/internal/value/shape"
)

// Releases up to d3fb2c82 looked for a request's parts under the names that Go 1.26 gave them, and
// left a part uncorrected if the JSON had it elsewhere. This file keeps those names, so that a retry
// still matches a record from such a release.

var oldNames = newNaming(readOldTag)

func readOldTag(f reflect.StructField) shape.JSONTag {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if strings.ContainsFunc(name, func(r rune) bool {
		return strings.ContainsRune("\"'`\\", r) || r > unicode.MaxASCII && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	}) {
		name = ""
	}
	return shape.JSONTag{Name: name, IsInline: f.Anonymous && name == "" && shape.Deref(f.Type).Kind() == reflect.Struct}
}

// hasRenamedField reports whether a struct's fields have other names than the old ones.
var hasRenamedField = shape.Cached(func(t reflect.Type) bool {
	return !slices.EqualFunc(currentNames.fieldsOf(t), oldNames.fieldsOf(t), func(current, old jsonField) bool {
		return current.Name == old.Name && current.jsonName == old.jsonName && current.shadowed == old.shadowed
	})
})

// addMembersWithOldNames adds a member for each old name of a map's keys that its JSON lacks, because
// stored fingerprints have them.
func (c *jsonCorrector) addMembersWithOldNames(misnamed map[string][]reflect.Value, object map[string]jsonNode, at valueLocation) error {
	at.isUnderMethod = true // there's no JSON to find the value's parts in
	for name, values := range misnamed {
		object[name] = nil
		if len(values) > 1 { // the result would depend on the map's order
			continue
		}
		if err := c.correctMember(values[0], object, name, at); err != nil {
			return err
		}
	}
	return nil
}

// oldMapKey is like [jsonMapKey], but prefers a number or MarshalText to AppendText.
func oldMapKey(key reflect.Value) (name string, ok bool) {
	if key.Kind() == reflect.String {
		return key.String(), true
	}
	marshaler, isMarshaler := reflect.TypeAssert[encoding.TextMarshaler](key)
	switch {
	case key.Kind() == reflect.Pointer && key.IsNil():
		return "", true
	case isMarshaler:
		text, _ := marshaler.MarshalText() // those releases ignored the error too
		return string(text), true
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10), true
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10), true
	}
	return jsonMapKey(key)
}
