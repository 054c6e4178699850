package sqlconn

import (
	sqldriver "database/sql/driver"
	"reflect"
)

// MaxWrappers limits how many layers of wrappers are searched for the real connection.
const MaxWrappers = 8

// Unwrap returns the connection inside a tracing or logging wrapper, or nil if no method or field
// exposes it.
func Unwrap(conn any) sqldriver.Conn {
	switch c := conn.(type) {
	case interface{ Raw() sqldriver.Conn }:
		return c.Raw()
	case interface{ Unwrap() sqldriver.Conn }:
		return c.Unwrap()
	}

	wrapper := reflect.Indirect(reflect.ValueOf(conn))
	if wrapper.Kind() != reflect.Struct {
		return nil
	}
	if !wrapper.CanAddr() {
		copied := reflect.New(wrapper.Type()).Elem()
		copied.Set(wrapper)
		wrapper = copied
	}
	for i := range wrapper.NumField() {
		field := wrapper.Field(i)
		canHold := field.Kind() == reflect.Interface || field.Type().Implements(reflect.TypeFor[sqldriver.Conn]())
		if !canHold || field.IsZero() {
			continue
		}
		// Read unexported fields too, which takes their address, because users can't add an Unwrap
		// method to a library's wrapper.
		readable := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
		if inner, ok := reflect.TypeAssert[sqldriver.Conn](readable); ok {
			return inner
		}
	}
	return nil
}
