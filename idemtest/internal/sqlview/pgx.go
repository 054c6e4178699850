package sqlview

import (
	"database/sql"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// pgx scans into slices, maps, and structs that database/sql can't fill, using its connection's type
// map. The view has already read the rows by then, so it gives the value back to that map. Package
// idemtest must not import pgx, so it calls these exported methods by name.

// typeMap has some methods of *pgtype.Map.
type typeMap interface {
	Encode(oid uint32, format int16, value any, buf []byte) ([]byte, error)
	Scan(oid uint32, format int16, src []byte, dest any) error
}

// formatOf returns the format in which pgx received a value that it converted for database/sql.
func formatOf(value any) int16 {
	const text, binary = 0, 1
	switch value.(type) {
	case nil, string, []byte:
		return text
	}
	return binary
}

// scanWithPgx reports false if the real connection isn't pgx's.
func (c *conn) scanWithPgx(column *sql.ColumnType, value, dest any) (isPgx bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.borrowed == nil {
		return false, errProcessEnded
	}

	err = c.borrowed.Raw(func(driverConn any) error {
		types := typeMapOf(driverConn)
		if types == nil {
			return nil
		}
		isPgx = true
		oid, format := oidOf(types, column.DatabaseTypeName()), formatOf(value)
		encoded, err := types.Encode(oid, format, value, []byte{}) // with a nil buffer, an empty string would be NULL
		if err != nil {
			return err
		}
		return types.Scan(oid, format, encoded, dest)
	})
	return isPgx, err
}

// typeMapOf returns nil for a connection of any other client.
func typeMapOf(driverConn any) typeMap {
	pgxConn := callGetter(reflect.ValueOf(driverConn).MethodByName("Conn"))
	if pgxConn == nil {
		return nil
	}
	types, _ := callGetter(reflect.ValueOf(pgxConn).MethodByName("TypeMap")).(typeMap)
	return types
}

func callGetter(method reflect.Value) any {
	if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 {
		return nil
	}
	return method.Call(nil)[0].Interface()
}

// oidOf reverses pgx's DatabaseTypeName, which is a registered type's name in uppercase, or else the OID.
func oidOf(types typeMap, typeName string) uint32 {
	found := reflect.ValueOf(types).MethodByName("TypeForName").Call([]reflect.Value{reflect.ValueOf(strings.ToLower(typeName))})
	if found[1].Bool() {
		oid, _ := reflect.TypeAssert[uint32](found[0].Elem().FieldByName("OID"))
		return oid
	}
	oid, _ := strconv.ParseUint(typeName, 10, 32) // with 0, pgx goes by the destination's type
	return uint32(oid)
}

// maxPointerDepth ends the search in a type that points to itself.
const maxPointerDepth = 8

// needsClient reports whether pgx would fill dest itself, instead of leaving it to database/sql.
func needsClient(dest any) bool {
	if v := reflect.ValueOf(dest); v.Kind() != reflect.Pointer || v.IsNil() {
		return false
	}
	t := reflect.TypeOf(dest)
	for depth := 0; t.Kind() == reflect.Pointer && depth < maxPointerDepth; depth++ {
		if t.Implements(reflect.TypeFor[sql.Scanner]()) {
			return false
		}
		_, scansArray := t.MethodByName("SetDimensions")
		_, scansBytes := t.MethodByName("ScanBytes")
		if scansArray || scansBytes {
			return true
		}
		t = t.Elem()
	}

	switch t.Kind() {
	case reflect.Slice:
		return t.Elem().Kind() != reflect.Uint8
	case reflect.Struct:
		return !t.ConvertibleTo(reflect.TypeFor[time.Time]())
	default:
		return t.Kind() == reflect.Map || t.Kind() == reflect.Array
	}
}
