package main

import (
	"reflect"
	"slices"
	"strings"
)

// requestPair is two requests that differ in data that's compared.
type requestPair struct {
	first, second any
	fields        []string
	isOrdinary    bool // they must be accepted
}

// requestPairs puts the variants of a type in each kind of request.
func requestPairs(s sample) (pairs []requestPair) {
	holder := reflect.StructOf([]reflect.StructField{{Name: "To", Type: reflect.TypeFor[string]()}, {Name: "Value", Type: s.typ}})
	hold := func(v reflect.Value) reflect.Value {
		request := reflect.New(holder)
		request.Elem().Field(1).Set(v.Elem())
		return request
	}

	for _, values := range variants(s.typ) {
		isOrdinary := s.isOrdinary && isValidText(values[0])
		first, second := hold(values[0]), hold(values[1])
		pairs = append(pairs,
			requestPair{values[0].Interface(), values[1].Interface(), nil, isOrdinary},
			requestPair{first.Interface(), second.Interface(), nil, isOrdinary},
			requestPair{first.Elem().Interface(), second.Elem().Interface(), nil, isOrdinary},
			requestPair{first.Elem().Interface(), second.Elem().Interface(), []string{"Value"}, isOrdinary})
		for _, name := range namesOfChangedField(values[0].Elem(), values[1].Elem()) {
			pairs = append(pairs, requestPair{first.Interface(), second.Interface(), []string{"To", "Value." + name}, false})
		}
	}
	return pairs
}

// namesOfChangedField returns the names under which a program might list the field that differs.
func namesOfChangedField(first, second reflect.Value) (names []string) {
	if first.Kind() != reflect.Struct {
		return nil
	}
	for f, field := range first.Fields() {
		if slices.Equal(appendLeaves(nil, writable(field)), appendLeaves(nil, writable(second.Field(f.Index[0])))) {
			continue
		}
		// The name of an embedded type may also be that of a field that's inside another one.
		if !f.Anonymous {
			names = append(names, f.Name)
		}
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && !strings.HasPrefix(name, "shared") && !strings.Contains(name, "'") {
			names = append(names, name)
		}
	}
	return names
}
