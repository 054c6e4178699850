// Package keypath finds a key in a value by a path of field names, for idem.KeyPath.
package keypath

import (
	"encoding"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// New returns a function that finds the key at the path. It returns an error if In cannot have that
// path.
func New[In any](path string) (func(In) (string, error), error) {
	t := reflect.TypeFor[In]()
	names := strings.Split(path, ".")
	for i, name := range names {
		next, err := fieldOrEntryType(t, name)
		if err != nil {
			return nil, fmt.Errorf("cannot find %q in %v: %w", strings.Join(names[:i+1], "."), reflect.TypeFor[In](), err)
		}
		t = next
	}
	if err := checkKeyType(t); err != nil {
		return nil, err
	}
	return func(in In) (string, error) {
		v := reflect.ValueOf(&in).Elem()
		for _, name := range names {
			var err error
			if v, err = fieldOrEntry(v, name); err != nil {
				return "", fmt.Errorf("key path %q: %w", path, err)
			}
		}
		key, err := formatKey(v)
		if err != nil {
			return "", fmt.Errorf("key path %q: %w", path, err)
		}
		return key, nil
	}, nil
}

// fieldOrEntryType returns the type of the named struct field or map entry. For an interface it
// returns t, because the type is only known when there is a value.
func fieldOrEntryType(t reflect.Type, name string) (reflect.Type, error) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.Struct:
		f, ok := findField(t, name)
		if !ok {
			return nil, fmt.Errorf("%v has no exported field %q", t, name)
		}
		return f.Type, nil
	case reflect.Map:
		if t.Key().Kind() != reflect.String {
			return nil, fmt.Errorf("%v must have string keys", t)
		}
		return t.Elem(), nil
	case reflect.Interface:
		return t, nil
	default:
		return nil, fmt.Errorf("%v is not a struct or map", t)
	}
}

// findField finds an exported field by its JSON name, else by its Go name.
func findField(t reflect.Type, name string) (found reflect.StructField, ok bool) {
	for _, f := range reflect.VisibleFields(t) {
		if !f.IsExported() {
			continue
		}
		if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag == name {
			return f, true
		}
		if f.Name == name {
			found, ok = f, true
		}
	}
	return found, ok
}

func fieldOrEntry(v reflect.Value, name string) (reflect.Value, error) {
	v, err := dereference(v)
	if err != nil {
		return v, err
	}
	switch v.Kind() {
	case reflect.Struct:
		f, ok := findField(v.Type(), name)
		if !ok {
			return v, fmt.Errorf("%v has no exported field %q", v.Type(), name)
		}
		return v.FieldByIndexErr(f.Index)
	case reflect.Map:
		if v.Type().Key().Kind() == reflect.String {
			if entry := v.MapIndex(reflect.ValueOf(name).Convert(v.Type().Key())); entry.IsValid() {
				return entry, nil
			}
		}
		return v, fmt.Errorf("map has no entry %q", name)
	default:
		return v, fmt.Errorf("%v is not a struct or map", v.Type())
	}
}

var (
	textMarshalerType = reflect.TypeFor[encoding.TextMarshaler]()
	stringerType      = reflect.TypeFor[fmt.Stringer]()
)

func checkKeyType(t reflect.Type) error {
	for {
		pointer := reflect.PointerTo(t)
		if pointer.Implements(textMarshalerType) || pointer.Implements(stringerType) || t.Kind() == reflect.Interface {
			return nil
		}
		if t.Kind() != reflect.Pointer {
			break
		}
		t = t.Elem()
	}
	switch t.Kind() { //nolint:exhaustive // everything else is no key
	case reflect.String,
		reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return nil
	}
	return fmt.Errorf("invalid key type %v; must be a string, integer, fmt.Stringer, or encoding.TextMarshaler", t)
}

// formatKey formats the value at the end of the path as a key.
func formatKey(v reflect.Value) (string, error) {
	for {
		if key, ok, err := textFromMethod(v); ok || err != nil {
			return key, err
		}
		if v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
			break
		}
		if v.IsNil() {
			return "", fmt.Errorf("unexpected nil %v", v.Type())
		}
		v = v.Elem()
	}
	switch {
	case v.Kind() == reflect.String:
		return v.String(), nil
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10), nil
	case v.CanUint() && v.Kind() != reflect.Uintptr:
		return strconv.FormatUint(v.Uint(), 10), nil
	}
	return "", checkKeyType(v.Type())
}

// textFromMethod calls MarshalText or String, if the value or its pointer has one of them.
func textFromMethod(v reflect.Value) (key string, ok bool, err error) {
	if (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) && v.IsNil() {
		return "", false, nil
	}
	if !v.Type().Implements(textMarshalerType) && !v.Type().Implements(stringerType) {
		if v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			return "", false, nil
		}
		addressable := reflect.New(v.Type())
		addressable.Elem().Set(v)
		v = addressable
	}
	switch w := v.Interface().(type) {
	case encoding.TextMarshaler:
		text, err := w.MarshalText()
		return string(text), err == nil, err
	case fmt.Stringer:
		return w.String(), true, nil
	}
	return "", false, nil
}

// dereference dereferences pointers and interfaces.
func dereference(v reflect.Value) (reflect.Value, error) {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		if v.IsNil() {
			return v, fmt.Errorf("unexpected nil %v", v.Type())
		}
		v = v.Elem()
	}
	return v, nil
}
