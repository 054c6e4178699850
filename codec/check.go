package codec

import (
	"fmt"
	"reflect"

	"github.com/idem-go/idem/internal/value/shape"
)

// checker refuses types whose values would not survive encoding and decoding. Some, such as
// channels and readers, are not plain data. Others contain data that the codec would silently drop
// or change.
type checker struct {
	forms forms
	tag   tagFunc
	// nests is true if the codec stores an embedded struct as a nested value when its field names
	// collide with those of the outer struct.
	nests bool
	// copies is true if the codec copies an unaddressable value, such as an element of a map, so
	// that it can call methods with a pointer receiver.
	copies bool
	// supplements is true if the codec stores a [supplement], and leaves out optional fields.
	supplements bool
	// key checks the keys of a map type; nil: the codec treats them like other values.
	key func(w *walk, mapType reflect.Type) error
}

var msgpackChecker = &checker{forms: msgpackForms, tag: msgpackTag, nests: true, copies: true, supplements: true}

func (c *checker) check(t reflect.Type) error {
	_, err := c.inspect(t)
	return err
}

// inspect checks the type of a result. dynamic is true if the type contains parts, such as an
// interface, of which only some values can be stored.
func (c *checker) inspect(t reflect.Type) (dynamic bool, err error) {
	if t.Kind() == reflect.Interface {
		return false, within(t.String(), refuse(t, "return a concrete type"))
	}
	w := &walk{checker: c, seen: map[place]bool{}}
	err = w.value(t, true)
	return w.dynamic, within(t.String(), err)
}

// walk holds the state for checking one type and all types that it contains.
type walk struct {
	*checker

	dynamic bool // see [checker.inspect]
	seen    map[place]bool
}

// place is a type and whether its values are addressable. A codec may treat addressable and
// unaddressable values of the same type differently.
type place struct {
	typ     reflect.Type
	address bool
}

// value checks the type t. address reports whether its values are addressable here.
func (w *walk) value(t reflect.Type, address bool) error {
	if w.forms.any(t) {
		return w.itself(t, address)
	}
	if w.seen[place{t, address}] {
		return nil
	}
	w.seen[place{t, address}] = true
	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.UnsafePointer, reflect.Uintptr:
		return refuse(t, "return the underlying data instead")
	case reflect.Complex64, reflect.Complex128:
		return refuse(t, "return its real and imaginary parts instead")
	case reflect.Interface:
		if t.NumMethod() > 0 { // the codec could not make a value of the original type
			return refuse(t, "use a concrete type, or if this is a protobuf message's oneof, the codec from codec/protobuf")
		}
		w.dynamic = true
	case reflect.Pointer:
		w.dynamic = w.dynamic || w.forms.nilable(t.Elem())
		if t.Elem().Kind() == reflect.Pointer {
			return refuse(t, "remove one level of pointers, because a pointer to nil would be decoded as a nil pointer")
		}
		return w.value(t.Elem(), true)
	case reflect.Slice:
		return within("[]", w.value(t.Elem(), true))
	case reflect.Array:
		return within("[]", w.value(t.Elem(), address))
	case reflect.Map:
		return w.entries(t)
	case reflect.Struct:
		return w.fields(t, address)
	default:
	}
	return nil
}

func (w *walk) entries(t reflect.Type) error {
	if holdsPointer(t.Key()) {
		return refuse(t, "use keys without pointers or interfaces, because a decoded pointer would be a different key")
	}
	if err := w.keys(t); err != nil {
		return err
	}
	return within("[]", w.value(t.Elem(), false))
}

func (w *walk) keys(mapType reflect.Type) error {
	if w.key != nil {
		return w.key(w, mapType)
	}
	return w.value(mapType.Key(), false)
}

// holdsPointer reports whether the map key type t contains pointers. If it does, a decoded key does
// not equal the original.
func holdsPointer(t reflect.Type) bool {
	switch t.Kind() { //nolint:exhaustive // other kinds cannot contain pointers
	case reflect.Pointer, reflect.Interface:
		return true
	case reflect.Array:
		return holdsPointer(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			if t != timeType && f.IsExported() && holdsPointer(f.Type) {
				return true
			}
		}
	}
	return false
}

// itself checks a type that has methods to encode or decode itself.
func (w *walk) itself(t reflect.Type, address bool) error {
	out, in := w.forms.writer(t), w.forms.reader(t)
	if !w.copies && address && !w.forms.match(out, in) { // encoding/json then picks among the pointer's methods
		out = w.forms.writer(reflect.PointerTo(t))
	}
	switch {
	case out < 0 && w.forms[in].encoding() == jsonForm.encoding() && !shape.Opaque(t):
		// The structs of SDKs have only this method, which also reads what encoding/json writes for
		// their fields. Append checks that.
		w.dynamic = true
		return nil
	case !w.forms.match(out, in):
		return refuse(t, fmt.Sprintf("give it a matching pair of methods (encoding: %s, decoding: %s)", w.method(out, true), w.method(in, false)))
	case !w.copies && !address && !t.Implements(w.forms[out].writer):
		return refuse(t, "give "+w.method(out, true)+" a value receiver, because the codec cannot call a pointer method inside a map")
	case !shape.Promoted(t, w.method(out, true)):
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if name, _ := w.tag(f); stores(f, name) && !shape.Provides(f, w.method(out, true)) && f.Type.Size() > 0 && !shape.NoData(f.Type) {
			return refuse(t, "give the embedded field a name, because its method encodes the whole struct and omits "+f.Name)
		}
	}
	// The type's own decoding method expects what its own encoding method writes.
	pair := w.forms[out]
	if pair.olderWriterName != "" && shape.Declares(t, pair.olderWriterName) && shape.Declares(t, w.forms[in].readerName) {
		return refuse(t, "give it its own "+pair.writerName+", because the one that it inherits is called instead of "+pair.olderWriterName)
	}
	return nil
}

// method returns a method name of w.forms[i] for error messages: the encoding method if writer is
// true, otherwise the decoding method.
func (w *walk) method(i int, writer bool) string {
	switch {
	case i < 0:
		return "none"
	case writer:
		return w.forms[i].writerName
	}
	return w.forms[i].readerName
}

// embedded checks the embedded fields of the struct t.
func (w *walk) embedded(t reflect.Type) error {
	_, decodes := supplementOf(t)
	for _, f := range shape.Fields(t) {
		if f.Anonymous && !f.IsExported() && f.Type.Kind() == reflect.Pointer {
			return refuse(t, "embed "+f.Name+" by value or give the field a name, because the embedded pointer cannot be allocated when decoding")
		}
		// A struct that can be printed is a value, such as an amount, and not a helper.
		name, _ := w.tag(f)
		if name == "" && shape.Provides(f, "String") && shape.Opaque(f.Type) && !w.forms.any(f.Type) && !decodes {
			return within("."+f.Name, refuse(f.Type, exportOrEncode))
		}
	}
	return nil
}

const exportOrEncode = "it has no exported fields, so export them or add MarshalJSON and UnmarshalJSON methods"

func (w *walk) fields(t reflect.Type, address bool) error {
	if err := w.embedded(t); err != nil {
		return err
	}
	kept := w.supplements && keepsItself(t)
	list := storedFields(t, w.tag, w.forms)
	names := map[string]bool{}
	for _, f := range list {
		for _, name := range w.names(f) {
			if names[name] {
				return refuse(t, fmt.Sprintf("two fields are stored as %q, so rename one", name))
			}
			names[name] = true
		}
		if !f.IsExported() && (w.forms.any(f.Type) || f.Type == timeType) {
			return refuse(t, "give the embedded "+f.Name+" a field name, because it cannot be decoded without one")
		}
		if kept || w.supplements && isOptional(f.StructField) {
			continue
		}
		if err := w.value(f.Type, address); err != nil {
			return within("."+f.Name, err)
		}
	}
	if len(list) == 0 && !kept && t.NumField() > 0 && !onlyEmpty(t) {
		return refuse(t, exportOrEncode)
	}
	return nil
}

// names returns the names under which f is stored. For a flattened embedded struct, these are the
// names of the inner fields.
func (w *walk) names(f storedField) []string {
	elem := f.Type
	if elem.Kind() == reflect.Pointer {
		elem = elem.Elem()
	}
	tagged, options := w.tag(f.StructField)
	if w.nests || !f.Anonymous && !options[inlineOption] || elem.Kind() != reflect.Struct || tagged != "" {
		return []string{f.stored}
	}
	var names []string
	for _, in := range storedFields(elem, w.tag, w.forms) {
		names = append(names, in.stored)
	}
	return names
}

// onlyEmpty reports whether a struct contains nothing but embedded structs that are empty.
func onlyEmpty(t reflect.Type) bool {
	for i := range t.NumField() {
		f := t.Field(i)
		if !f.Anonymous || f.Type.Kind() != reflect.Struct || !onlyEmpty(f.Type) {
			return false
		}
	}
	return true
}
