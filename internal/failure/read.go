package failure

import (
	"reflect"
	"strings"
)

// valuesAtPaths reads the values at the given paths in err by reflection. A path consists of
// exported fields and of methods in [methodLookups], which take no arguments, as in
// "GRPCStatus().Code()". A slice is expanded into its elements.
func valuesAtPaths(err error, paths ...string) []reflect.Value {
	var found []reflect.Value //nolint:prealloc // most errors have none of the paths
	for _, path := range paths {
		found = append(found, valuesAtPath(reflect.ValueOf(err), path)...)
	}
	return found
}

// intAtPaths returns the first integer that err has at one of the paths, or 0.
func intAtPaths(err error, paths ...string) int {
	for _, v := range valuesAtPaths(err, paths...) {
		if v.CanInt() || v.CanUint() {
			return int(v.Convert(reflect.TypeFor[int]()).Int())
		}
	}
	return 0
}

// stringsAtPaths returns the strings that err has at the paths.
func stringsAtPaths(err error, paths ...string) []string {
	var texts []string
	for _, v := range valuesAtPaths(err, paths...) {
		if v.Kind() == reflect.String {
			texts = append(texts, v.String())
		}
	}
	return texts
}

func valuesAtPath(v reflect.Value, path string) []reflect.Value {
	if !indirect(v).IsValid() {
		return nil
	}
	if path == "" {
		return []reflect.Value{indirect(v)}
	}

	name, rest, _ := strings.Cut(path, ".")
	next := fieldOrMethodResult(v, name)
	if next.Kind() != reflect.Slice {
		return valuesAtPath(next, rest)
	}
	var found []reflect.Value
	for i := range next.Len() {
		found = append(found, valuesAtPath(next.Index(i), rest)...)
	}
	return found
}

// fieldOrMethodResult returns a field of v or the result of a method, or the zero Value if there is
// none.
func fieldOrMethodResult(v reflect.Value, name string) reflect.Value {
	defer func() { _ = recover() }() // the member may belong to a nil embedded pointer

	if name, ok := strings.CutSuffix(name, "()"); ok {
		method := methodLookups[name](v)
		if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 {
			return reflect.Value{}
		}
		// A method that returns an error isn't a getter, and may modify its receiver.
		if method.Type().Out(0).Implements(reflect.TypeFor[error]()) {
			return reflect.Value{}
		}
		return method.Call(nil)[0]
	}

	v = indirect(v)
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return v.FieldByName(name)
}

// indirect returns the value behind pointers and interfaces, or the zero Value if one is nil.
func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// typeName returns err's type name without its package. err must not be a nil pointer.
func typeName(err error) string { return indirect(reflect.ValueOf(err)).Type().Name() }
