package shape

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
)

// isJSONColumn reports whether t is how an ORM represents a JSON column. That's a SQL value that
// marshals itself, and consists of bytes and perhaps some flags, as sqlboiler's null.JSON does.
var isJSONColumn = Cached(func(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return isBytes(t) && isSQLValueWithJSON(t)
	}
	fields := reflect.VisibleFields(t)
	holdsBytes := func(f reflect.StructField) bool { return isBytes(f.Type) }
	holdsMore := func(f reflect.StructField) bool {
		return !f.IsExported() || !holdsBytes(f) && f.Type.Kind() != reflect.Bool
	}
	return slices.ContainsFunc(fields, holdsBytes) && !slices.ContainsFunc(fields, holdsMore) && isSQLValueWithJSON(t)
})

func isBytes(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8
}

// isSQLValueWithJSON looks for driver.Valuer's method by its name, because programs without a SQL
// store shouldn't link that package.
func isSQLValueWithJSON(t reflect.Type) bool {
	value, ok := t.MethodByName("Value")
	isValuer := ok && value.Type.NumIn() == 1 && value.Type.NumOut() == 2 && value.Type.Out(0).String() == "driver.Value"
	return isValuer && hasMethod(t, "MarshalJSON")
}

// isRespelledJSONColumn reports whether two values of such a type differ only in how they spell
// their JSON. It isn't enough that both are NULL, because a flag may tell a column that was
// cleared from one that wasn't mentioned.
func isRespelledJSONColumn(a, b reflect.Value) bool {
	if reflect.DeepEqual(a.Interface(), b.Interface()) {
		return true
	}
	return differOnlyInHowTheySpell(a, a, b) && haveSameJSON(a, b) && isSQLNull(a) == isSQLNull(b)
}

// differOnlyInHowTheySpell reports whether a and b have the same flags, and any bytes that differ
// are either absent or the JSON of column.
func differOnlyInHowTheySpell(column, a, b reflect.Value) bool {
	if a.Kind() == reflect.Bool {
		return a.Bool() == b.Bool()
	}
	if a.Kind() == reflect.Slice {
		spells := func(text []byte) bool {
			return len(text) == 0 || haveSameJSON(reflect.ValueOf(json.RawMessage(text)), column)
		}
		return bytes.Equal(a.Bytes(), b.Bytes()) || spells(a.Bytes()) && spells(b.Bytes())
	}
	for i := range a.NumField() {
		if !differOnlyInHowTheySpell(column, a.Field(i), b.Field(i)) {
			return false
		}
	}
	return true
}

func isSQLNull(v reflect.Value) bool { return v.MethodByName("Value").Call(nil)[0].IsZero() }
