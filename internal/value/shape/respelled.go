package shape

import (
	"bytes"
	"encoding/json"
	"net"
	"net/url"
	"reflect"
	"strings"
)

// isRespelled reports whether a and b, which have the same type, are known to be two forms of one
// value. Decoding often produces another form than the one that was encoded.
func isRespelled(a, b reflect.Value) bool {
	switch t := a.Type(); {
	case t == reflect.TypeFor[net.IP]():
		return net.IP(a.Bytes()).Equal(b.Bytes())
	case !a.CanInterface():
		return false
	case t == reflect.TypeFor[json.RawMessage](): // encoding/json removes its spaces and escapes it
		return bytes.Equal(a.Bytes(), b.Bytes()) || haveSameJSON(a, b)
	case t.Kind() == reflect.Struct && t.String() == "pgtype.Numeric": // 4000 is read as 4e3
		return haveSameJSON(a, b)
	case isJSONColumn(t):
		return isRespelledJSONColumn(a, b)
	case t == reflect.TypeFor[url.URL]():
		x, _ := reflect.TypeAssert[url.URL](a)
		y, _ := reflect.TypeAssert[url.URL](b)
		x.Scheme = strings.ToLower(x.Scheme)
		return x.String() == y.String()
	case t.Kind() == reflect.Struct && isOneValue(t):
		equal, _ := equalByMethod(Addressable(a), Addressable(b))
		return equal
	}
	return false
}

func haveSameJSON(a, b reflect.Value) bool {
	x, err := json.Marshal(a.Interface())
	if err != nil {
		return false
	}
	y, err := json.Marshal(b.Interface())
	return err == nil && bytes.Equal(x, y)
}

// isOneValue reports whether t is stored as text or bytes. Its Equal method then covers all of it,
// whereas a row's may compare only the ID.
var isOneValue = Cached(func(t reflect.Type) bool { return hasMethod(t, "MarshalText", "MarshalBinary") })
