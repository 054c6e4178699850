package identity

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/value/shape"
)

// This file finds the data that neither encoding/json nor a correction puts in a fingerprint. Adding
// it would make earlier releases reject this one's retries, so a request that has some is refused.

// UnseenPart is a part of a request that could differ without changing its fingerprint.
type UnseenPart struct {
	Text  string       // as in Ignored
	In    reflect.Type // the struct that declares it
	IsSet bool         // it holds data in this request
}

// noteUnseen always adds a notice, so that a program learns of a field before it's set.
func (c *jsonCorrector) noteUnseen(part UnseenPart) {
	if !slices.Contains(c.uncomparedParts, part.Text) {
		c.uncomparedParts = append(c.uncomparedParts, part.Text)
	}
	if !slices.Contains(c.unseen, part) {
		c.unseen = append(c.unseen, part)
	}
}

func holdsData(v reflect.Value) bool { return v.IsValid() && !v.IsZero() && !isEmpty(v) }

func unseenText(path, reason, remedy string) string {
	return "the fingerprint ignores " + path + " because " + reason + "; " + remedy + changesFingerprintsText
}

func (c *jsonCorrector) noteUnexported(path *valuePath, in reflect.Type, field reflect.Value) {
	text := unseenText(path.String(), "its data is unexported", "export it, or tag the field `json:\"-\"`")
	c.noteUnseen(UnseenPart{Text: text, In: in, IsSet: holdsData(field)})
}

// noteMissing handles a field that should be in its struct's JSON, but isn't.
func (c *jsonCorrector) noteMissing(path *valuePath, in reflect.Type, field reflect.Value) {
	if holdsData(field) {
		text := unseenText(path.String(), "encoding/json leaves it out", "make it an exported field with a JSON name of its own")
		c.noteUnseen(UnseenPart{Text: text, In: in, IsSet: true})
	}
}

// noteUncallable handles a field of v that encoding/json drops because it can't call the field's method.
// Looking for its member isn't enough, because another field may have the same name.
func (c *jsonCorrector) noteUncallable(v reflect.Value, m *jsonField, at valueLocation) {
	if m.IsExported() || !m.inJSON() || !m.mayHoldUserData || m.isOpaqueEmbedding || at.isUnderMethod {
		return
	}
	if shape.JSONMethod(shape.Deref(m.Type), true) != "" {
		c.noteMissing(at.field(m.Name, false).path, m.declaringType, shape.Field(v, m.Index))
	}
}

// isZeroByMethod reports whether v's IsZero method says that it's empty, as a time's or a decimal's
// does for other values than the zero value. If the method is inherited, it notes the fields that the
// method didn't look at.
func (c *jsonCorrector) isZeroByMethod(v reflect.Value, path *valuePath) bool {
	v = pointee(v)
	if !v.IsValid() {
		return true
	}
	zeroer, ok := reflect.TypeAssert[interface{ IsZero() bool }](shape.Addressable(v).Addr())
	if !ok || !zeroer.IsZero() {
		return false
	}
	c.noteFieldsBeside(v, "IsZero", path, nil)
	return true
}

// pointee returns the value behind any pointers and interfaces, or the zero Value if one is nil.
func pointee(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// noteFieldsBeside notes the fields of v that its method can't see because it's inherited, except
// those for which isCompared, which may be nil, returns true.
func (c *jsonCorrector) noteFieldsBeside(v reflect.Value, method string, path *valuePath, isCompared func(reflect.StructField) bool) {
	for v = pointee(v); v.Kind() == reflect.Struct; {
		provider, isInherited := shape.Provider(v.Type(), method)
		if !isInherited {
			return
		}
		for _, f := range shape.FieldsBeside(v.Type(), provider) {
			if isCompared == nil || !isCompared(f) {
				c.noteFieldBeside(v, f, method, path)
			}
		}
		path = &valuePath{parent: path, punctuation: ".", name: provider.Name}
		v = pointee(shape.Field(v, provider.Index))
	}
}

func (c *jsonCorrector) noteFieldBeside(v reflect.Value, f reflect.StructField, method string, path *valuePath) {
	text := inheritedMethodText(path.String()+"."+f.Name, v.Type(), method)
	c.noteUnseen(UnseenPart{Text: text, In: v.Type(), IsSet: holdsData(shape.Field(v, f.Index))})
}

func inheritedMethodText(path string, t reflect.Type, method string) string {
	provider, _ := shape.Provider(t, method)
	remedy := "give the struct its own " + method + " that covers every field"
	if !strings.Contains(path, keyPunctuation) { // a key needs a method
		remedy = "give that field a name, or " + remedy
	}
	return unseenText(path, fmt.Sprintf("%v inherits %s from its embedded field %s", t, method, provider.Name), remedy)
}

// noteFieldsBesideKeys notes the fields of a map's keys that their names lack.
func (c *jsonCorrector) noteFieldsBesideKeys(v reflect.Value, at valueLocation) {
	if !mayHideDataInKeys(v.Type()) {
		return
	}
	path := &valuePath{parent: at.path, punctuation: keyPunctuation}
	for _, key := range v.MapKeys() {
		if key.Kind() == reflect.Interface {
			key = key.Elem()
		}
		if key.IsValid() {
			c.noteFieldsBeside(key, shape.TextMethod(key.Type()), path, nil)
		}
	}
}

const keyPunctuation = "[key]"

func mayHideDataInKeys(mapType reflect.Type) bool {
	key := shape.Deref(mapType.Key())
	if key.Kind() != reflect.Struct {
		return key.Kind() == reflect.Interface
	}
	_, isInherited := shape.Provider(key, shape.TextMethod(mapType.Key()))
	return isInherited
}

// noteInvalidText notes text in v that a marshal method may have replaced when it wrote encoded.
func (c *jsonCorrector) noteInvalidText(v reflect.Value, encoded []byte, path *valuePath) {
	switch invalid, found := shape.FindDoubtfulText(v, encoded); {
	case found && invalid.IsBehindLock:
		text := path.String() + invalid.Path + " is behind a lock, and its type's JSON has U+FFFD, which may have replaced invalid UTF-8; " +
			"convert the text to UTF-8, or remove that character"
		c.unseen = append(c.unseen, UnseenPart{Text: text, In: invalid.In, IsSet: true})
	case found:
		c.noteInvalidTextAt(path.String()+invalid.Path, invalid.In)
	}
}

func (c *jsonCorrector) noteInvalidTextAt(path string, in reflect.Type) {
	text := path + " contains invalid UTF-8, which JSON replaces; convert the text to UTF-8"
	c.unseen = append(c.unseen, UnseenPart{Text: text, In: in, IsSet: true})
}

// mayHideData reports whether a value of type t, apart from its parts, may have unseen data even
// though it needs no correction.
func mayHideData(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return t.Kind() == reflect.Map && mayHideDataInKeys(t)
	}
	for _, method := range [...]string{shape.JSONMethod(t, false), shape.JSONMethod(t, true), "IsZero"} {
		if _, isInherited := shape.Provider(t, method); isInherited {
			return true
		}
	}
	return hasRenamedField(t) || slices.ContainsFunc(currentNames.fieldsOf(t), func(m jsonField) bool {
		return m.isDropped || m.Anonymous && !m.IsExported() && m.inJSON()
	})
}
