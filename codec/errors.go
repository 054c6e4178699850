package codec

import (
	"fmt"
	"reflect"
)

// fieldError says which part of a type or a value cannot be stored. It wraps [ErrUnsupportedType].
type fieldError struct {
	path    string       // such as "shop.Order.Lines[].Price"; it grows as the error is passed outwards
	typ     reflect.Type // the type of the part at path; may be nil
	instead string       // how the user can correct the type
}

func (e *fieldError) Error() string {
	if e.typ == nil || e.typ.String() == e.path {
		return fmt.Sprintf("codec: cannot store %s; %s", e.path, e.instead)
	}
	return fmt.Sprintf("codec: cannot store %s of type %v; %s", e.path, e.typ, e.instead)
}

func (e *fieldError) Unwrap() error { return ErrUnsupportedType }

func refuse(t reflect.Type, instead string) error { return &fieldError{typ: t, instead: instead} }

// within puts outer before the path of err, if err has one.
func within(outer string, err error) error {
	if field, ok := err.(*fieldError); ok { //nolint:errorlint // the text of a wrapped error is already fixed
		field.path = outer + field.path
	}
	return err
}
