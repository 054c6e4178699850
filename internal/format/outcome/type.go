package outcome

import (
	"bytes"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/base/typename"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/value/shape"
)

// Type describes how a codec stores the results of a type.
type Type struct {
	Name   string   // stored with each result
	Former []string // other names under which its results may be stored

	// Fixed holds the types that WithTypeName has named, which may occur inside this type. Each
	// entry lists the name that is stored, then the former names.
	Fixed map[reflect.Type][]string

	Codec codec.Codec // encodes and decodes its values; not always the codec that was passed to NewType

	header     []byte      // the first bytes of each stored result
	lossyCodec codec.Codec // the codec, if it may lose part of a result; see [Format.ResultAndLoss]
}

// NewType returns the Type of t, which is stored under the given name. It returns an error if the
// codec cannot encode t.
func NewType(c codec.Codec, t reflect.Type, name string, former ...string) (*Type, error) {
	c, err := codecForType(c, t)
	if err != nil {
		return nil, err
	}
	known := &Type{Name: name, Former: former, Codec: c, header: envelope.AppendHeader(nil, envelope.Value, c.Name(), name, "")}
	if isCheckedForLoss(c) && shape.MayLose(t) || c == codec.JSON() && shape.JSONMayLose(t) {
		known.lossyCodec = c
	}
	return known, nil
}

// codecForType returns the codec that stores values of type t when the user chose c.
//
// Do, jobs, and failed steps have the result type struct{}, which the user didn't choose, so they
// must work even if c rejects it. No other type falls back to MessagePack, because c may encrypt
// what it stores.
func codecForType(c codec.Codec, t reflect.Type) (codec.Codec, error) {
	if t == reflect.TypeFor[struct{}]() {
		if canStoreEmptyResult(c) {
			return c, nil
		}
		return codec.MessagePack(), nil
	}
	if checker, ok := c.(codec.TypeChecker); ok {
		return c, checker.CheckType(t)
	}
	return c, nil
}

func canStoreEmptyResult(c codec.Codec) bool {
	if checker, ok := c.(codec.TypeChecker); ok {
		return checker.CheckType(reflect.TypeFor[struct{}]()) == nil
	}
	err := Guard(func() error {
		_, err := c.Append(nil, new(struct{}))
		return err
	})
	return err == nil
}

// Cut strips the header from an encoded outcome and returns the payload. ok is false if the outcome
// is not a result of this type and codec.
func (t *Type) Cut(plain []byte) (payload []byte, ok bool) { return bytes.CutPrefix(plain, t.header) }

// Has reports whether name is the stored name of the type, or a former one.
func (t *Type) Has(name string) bool { return name == t.Name || slices.Contains(t.Former, name) }

// BaseType returns t with all levels of pointers removed: T for T, *T and **T.
func BaseType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// TypeName returns the name that's stored with results of type t, which never changes. It includes
// import paths, and is the same for T and *T. If several functions in a package declare local types
// with the same name, those types also share a stored name.
func TypeName(t reflect.Type) string { return qualifiedTypeName(BaseType(t)) }

func qualifiedTypeName(t reflect.Type) string {
	switch {
	case t.Name() != "" && t.PkgPath() != "":
		return typename.Stable(t.PkgPath() + "." + t.Name()) // Name contains the import paths of type arguments
	case t.Name() != "":
		return t.Name()
	}
	switch t.Kind() { //nolint:exhaustive // other types without a name cannot be stored
	case reflect.Pointer:
		return "*" + qualifiedTypeName(t.Elem())
	case reflect.Slice:
		return "[]" + qualifiedTypeName(t.Elem())
	case reflect.Array:
		return "[" + strconv.Itoa(t.Len()) + "]" + qualifiedTypeName(t.Elem())
	case reflect.Map:
		return "map[" + qualifiedTypeName(t.Key()) + "]" + qualifiedTypeName(t.Elem())
	case reflect.Struct:
		return structName(t)
	}
	return t.String()
}

func structName(t reflect.Type) string {
	fields := make([]string, 0, t.NumField())
	for i := range t.NumField() {
		f := t.Field(i)
		field := qualifiedTypeName(f.Type)
		if !f.Anonymous {
			field = f.Name + " " + field
		}
		if f.Tag != "" {
			field += " " + strconv.Quote(string(f.Tag))
		}
		fields = append(fields, field)
	}
	return "struct{" + strings.Join(fields, "; ") + "}"
}
