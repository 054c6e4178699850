package codec

import (
	"reflect"
	"strconv"
	"strings"
)

// structPlan encodes and decodes structs.
type structPlan struct {
	typ    reflect.Type
	fields []field
	names  map[string]int // the index in fields, by stored name
	array  bool           // the fields are stored as a list, without their names
	omits  bool           // some fields may be left out
	size   int            // of the struct in memory, in bytes

	supplement *supplement // nil: the struct has none
	decodes    bool        // see supplementOf
}

type field struct {
	name      string
	index     []int
	plan      func() *plan
	omitEmpty bool
}

// of returns the value of the field in the struct v.
func (f *field) of(v reflect.Value) reflect.Value {
	if len(f.index) == 1 {
		return v.Field(f.index[0])
	}
	return v.FieldByIndex(f.index)
}

func newStructPlan(t reflect.Type) *structPlan {
	r := &structPlan{typ: t, names: map[string]int{}, size: int(t.Size())}
	if f, ok := t.FieldByName("_msgpack"); ok {
		_, options := msgpackTag(f)
		r.array, r.omits = options["as_array"] || options["asArray"], options["omitempty"]
	}
	r.supplement, r.decodes = supplementOf(t)
	all := r.omits
	for _, f := range storedFields(t, msgpackTag, msgpackForms) {
		if (isOptional(f.StructField) || keepsItself(t)) && msgpackChecker.check(f.Type) != nil {
			continue
		}
		_, options := msgpackTag(f.StructField)
		omit := all || options["omitempty"]
		r.omits = r.omits || omit
		r.names[f.stored] = len(r.fields)
		if alias := f.Tag.Get("msgpack"); strings.Contains(alias, "alias:") {
			_, alias, _ = strings.Cut(alias, "alias:")
			alias, _, _ = strings.Cut(alias, ",")
			r.names[alias] = len(r.fields)
		}
		r.fields = append(r.fields, field{name: f.stored, index: f.Index, plan: later(f.Type), omitEmpty: omit})
	}
	return r
}

func (r *structPlan) write(e *encoder, v reflect.Value) error {
	n := len(r.fields)
	if r.omits && !r.array {
		for i := range r.fields {
			if r.fields[i].omitted(v) {
				n--
			}
		}
	}
	kind := ofMap
	if r.array {
		kind = ofList
	}
	if err := e.length(n, kind); err != nil {
		return err
	}
	if err := e.enter(); err != nil {
		return err
	}
	for i := range r.fields {
		if err := r.writeField(e, v, &r.fields[i]); err != nil {
			return within("."+r.typ.FieldByIndex(r.fields[i].index).Name, err)
		}
	}
	e.depth--
	return nil
}

func (r *structPlan) writeField(e *encoder, v reflect.Value, f *field) error {
	if !r.array {
		if f.omitted(v) {
			return nil
		}
		if err := e.length(len(f.name), ofString); err != nil {
			return err
		}
		e.out = append(e.out, f.name...)
	}
	return f.plan().write(e, f.of(v))
}

// omitted reports whether the field is left out when the struct v is encoded.
func (f *field) omitted(v reflect.Value) bool {
	if !f.omitEmpty {
		return false
	}
	v = f.of(v)
	switch v.Kind() { //nolint:exhaustive // values of other kinds are empty if they are zero
	case reflect.Map, reflect.Slice, reflect.String:
		return v.Len() == 0
	}
	if z, ok := reflect.TypeAssert[interface{ IsZero() bool }](v); ok && v.Kind() != reflect.Pointer {
		return z.IsZero()
	}
	return v.IsZero()
}

func (r *structPlan) read(d *decoder, v reflect.Value) error {
	if n, ok := d.length(inList); ok {
		if n != len(r.fields) {
			return mismatch("a list of length "+strconv.Itoa(n), v.Type())
		}
		for i := range r.fields {
			if err := r.fields[i].plan().read(d, r.fields[i].of(v)); err != nil {
				return err
			}
		}
		return nil
	}
	n, ok := d.length(inMap)
	if !ok {
		return d.mismatch(v)
	}
	for range n {
		if err := r.readMember(d, v); err != nil {
			return err
		}
	}
	return nil
}

func (r *structPlan) readMember(d *decoder, v reflect.Value) error {
	if !d.isText() {
		return mismatch("a map whose keys are not strings", v.Type())
	}
	name := d.body()
	if i, ok := r.names[string(name)]; ok {
		return r.fields[i].plan().read(d, r.fields[i].of(v))
	}
	if len(name) > 0 && name[0] == ',' {
		return r.readSupplement(d, v, string(name))
	}
	d.data, _ = scan(d.data, 0) // another version of the type had this field
	d.skipped = true
	return nil
}
