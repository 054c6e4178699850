package shape

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"unicode/utf8"
)

// InvalidText locates text that isn't valid UTF-8 inside a value that encodes itself.
type InvalidText struct {
	Path string       // such as ".Payee.Name"
	In   reflect.Type // the type whose method encodes the text

	IsBehindLock bool // the text couldn't be read, so it may be valid
}

// FindInvalidText looks for text in v that a marshal method may have replaced with U+FFFD, which
// makes different texts equal. encoded is v's JSON, or its canonical form.
//
// Only the method knows which text it wrote, so if its output has that character, any invalid string
// counts. Bytes are usually binary, so they count only if the output has them as text.
func FindInvalidText(v reflect.Value, encoded []byte) (text InvalidText, found bool) {
	if !HasReplacement(encoded) {
		return InvalidText{}, false
	}
	s := textSearch{encoded: encoded, seen: map[reference]bool{}}
	return s.find(v, nil)
}

// FindDoubtfulText is like [FindInvalidText], but it also reports data that a lock keeps it from
// reading. That's for a request, which can still be refused before it has an effect.
func FindDoubtfulText(v reflect.Value, encoded []byte) (text InvalidText, found bool) {
	if !HasReplacement(encoded) {
		return InvalidText{}, false
	}
	s := textSearch{encoded: encoded, seen: map[reference]bool{}, reportsLocked: true}
	return s.find(v, nil)
}

// HasReplacement reports whether encoded has U+FFFD, the character that replaces invalid UTF-8.
func HasReplacement(encoded []byte) bool {
	return bytes.Contains(encoded, []byte(string(utf8.RuneError)))
}

type textSearch struct {
	encoded     []byte
	seen        map[reference]bool // a method's data may have cycles
	addressable bool               // encoding/json used the value's pointer-receiver methods
	isKey       bool

	isLocked      bool // a marshal method may hold a lock while it reads the value
	reportsLocked bool
}

// narrowedTo returns a search in the JSON of v alone, or s if that's unknown. The rest of the document
// says nothing about v, and searching it for each value would take quadratic time.
func (s textSearch) narrowedTo(v reflect.Value) (narrowed textSearch) {
	narrowed = s
	defer func() { _ = recover() }() // encoding/json may have omitted v, so its method may not expect it

	if s.addressable {
		v = Addressable(v).Addr()
	}
	if s.isKey {
		v = MapWithKey(v)
	}
	if encoded, err := json.Marshal(v.Interface()); err == nil {
		narrowed.encoded = encoded
		narrowed.seen = map[reference]bool{}
	}
	return narrowed
}

// reference identifies what a pointer, map, or slice refers to.
type reference struct {
	typ, in reflect.Type
	address uintptr
	length  int
}

// find searches v. in is the outermost type around v that has its own marshal method, or nil.
func (s textSearch) find(v reflect.Value, in reflect.Type) (InvalidText, bool) {
	if !v.IsValid() || NoData(v.Type()) || isTime(v.Type()) {
		return InvalidText{}, false
	}
	if in == nil && declaresJSONMethod(v.Type()) {
		in = v.Type()
		if s = s.narrowedTo(v); !HasReplacement(s.encoded) {
			return InvalidText{}, false
		}
	}
	if s.isLocked && v.Kind() == reflect.Map { // iterating over a map that's being changed ends the process
		return s.skipLocked(v.Type(), in)
	}
	if s.isRepeated(v, in) {
		return InvalidText{}, false
	}

	switch v.Kind() { //nolint:exhaustive // values of other kinds have no text
	case reflect.String:
		return InvalidText{In: in}, in != nil && !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		s.addressable = v.Kind() == reflect.Pointer
		return s.find(v.Elem(), in)
	case reflect.Struct:
		return s.findInFields(Addressable(v), in)
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Kind() != reflect.Map && v.Type().Elem().Kind() == reflect.Uint8 {
			return InvalidText{In: in}, in != nil && s.wasReplaced(Addressable(v).Bytes())
		}
		return s.findInElements(v, in)
	}
	return InvalidText{}, false
}

// methodsFor returns the methods that may encode a t, depending on whether it's addressable.
func methodsFor(t reflect.Type) []string { return []string{JSONMethod(t, false), JSONMethod(t, true)} }

var declaresJSONMethod = Cached(func(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface { // the method belongs to what it refers to
		return false
	}
	return slices.ContainsFunc(methodsFor(t), func(method string) bool {
		_, isInherited := Provider(t, method)
		return method != "" && !isInherited
	})
})

func providesJSONMethod(t reflect.Type, f reflect.StructField) bool {
	return slices.ContainsFunc(methodsFor(t), func(method string) bool {
		provider, isInherited := Provider(t, method)
		return isInherited && provider.Name == f.Name
	})
}

func (s textSearch) isRepeated(v reflect.Value, in reflect.Type) bool {
	if v.Kind() != reflect.Pointer && v.Kind() != reflect.Map && v.Kind() != reflect.Slice {
		return false
	}
	r := reference{typ: v.Type(), in: in, address: v.Pointer()}
	if v.Kind() == reflect.Slice {
		r.length = v.Len()
	}
	wasSeen := s.seen[r]
	s.seen[r] = true
	return wasSeen
}

func (s textSearch) wasReplaced(data []byte) bool {
	if utf8.Valid(data) {
		return false
	}
	text := string(bytes.Runes(data))
	quoted, err := json.Marshal(text)
	return err != nil || bytes.Contains(s.encoded, []byte(text)) || bytes.Contains(s.encoded, quoted[1:len(quoted)-1])
}

func (s textSearch) findInElements(v reflect.Value, in reflect.Type) (InvalidText, bool) {
	s.addressable = v.Kind() == reflect.Slice || v.Kind() == reflect.Array && s.addressable
	inKeys := s
	inKeys.isKey = true
	for key, element := range v.Seq2() {
		text, found := inKeys.find(key, in)
		if !found {
			text, found = s.find(element, in)
		}
		if found {
			text.Path = "[]" + text.Path
			return text, true
		}
	}
	return InvalidText{}, false
}

func (s textSearch) findInFields(v reflect.Value, in reflect.Type) (InvalidText, bool) {
	s.isLocked = s.isLocked || in != nil && hasLock(v.Type())
	for _, f := range DataFields(v.Type()) {
		// A method can write the fields that encoding/json skips. Behind a lock, they may be changing,
		// so only the text of the method's own struct is read.
		isSkipped := (Hidden(f) || f.Tag.Get("json") == "-") && !providesJSONMethod(v.Type(), f)
		isOwnText := v.Type() == in && f.Type.Kind() == reflect.String
		var text InvalidText
		var found bool
		switch {
		case isSkipped && in == nil:
		case isSkipped && !isOwnText && hasLock(v.Type()):
			text, found = s.skipLocked(f.Type, in)
		default:
			text, found = s.find(Field(v, f.Index), in)
		}
		if found {
			text.Path = "." + f.Name + text.Path
			return text, true
		}
	}
	return InvalidText{}, false
}

// skipLocked returns the result for a value of type t that isn't safe to read.
func (s textSearch) skipLocked(t, in reflect.Type) (InvalidText, bool) {
	isNumberOrBool := t.Kind() <= reflect.Complex128
	return InvalidText{In: in, IsBehindLock: true}, s.reportsLocked && !isNumberOrBool && !isTime(t)
}

var hasLock = Cached(func(t reflect.Type) bool {
	return slices.ContainsFunc(Fields(t), func(f reflect.StructField) bool { return Deref(f.Type).PkgPath() == "sync" })
})
