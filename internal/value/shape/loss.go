package shape

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"
)

// MayLose reports whether an encoding of exported fields may lose data of a value of t: whether t
// contains unexported fields, fields that are no plain data, or types that encode themselves.
func MayLose(t reflect.Type) bool { return cachedMayLoseData(t) }

var cachedMayLoseData = Cached(func(t reflect.Type) bool {
	return Contains(t, func(t reflect.Type) bool {
		return encodesItself(t) || hasField(t, mayBeLeftOut)
	}, isTime)
})

// JSONMayLose reports whether t contains a type with a method or tag that only encoding/json uses,
// and that may make it lose data.
func JSONMayLose(t reflect.Type) bool { return cachedJSONMayLose(t) }

var cachedJSONMayLose = Cached(func(t reflect.Type) bool { return Contains(t, onlyJSONMayLose, isTime) })

func onlyJSONMayLose(t reflect.Type) bool {
	if t == reflect.TypeFor[json.Number]() { // an empty one comes back as 0, which it stands for
		return false
	}
	return hasMethod(t, "MarshalJSONTo", "UnmarshalJSONFrom", "AppendText") || hasField(t, func(f reflect.StructField) bool {
		return !f.Anonymous && ReadJSONTag(f).IsInline
	})
}

// ErrorMayLose is like [MayLose] for an error type, whose causes don't count. Other interfaces do,
// because a codec may change the type of a value inside one.
func ErrorMayLose(t reflect.Type) bool { return cachedErrorMayLose(t) }

var cachedErrorMayLose = Cached(func(t reflect.Type) bool {
	mayLoseField := func(f reflect.StructField) bool { return !isError(f.Type) && mayBeLeftOut(f) }
	return Contains(t, func(t reflect.Type) bool {
		return t.Kind() == reflect.Interface || encodesItself(t) || onlyJSONMayLose(t) || hasField(t, mayLoseField)
	}, func(t reflect.Type) bool { return isTime(t) || isError(t) })
})

func encodesItself(t reflect.Type) bool { return Marshals(t) || hasMethod(t, "UnmarshalJSON") }

// Marshals reports whether t has a method that a codec may call to encode it.
var Marshals = Cached(func(t reflect.Type) bool { return ReplacesFields(t) || hasMethod(t, "MarshalJSON", "GobEncode") })

// ReplacesFields reports whether MessagePack stores the output of a method instead of t's fields.
var ReplacesFields = Cached(func(t reflect.Type) bool {
	return hasMethod(t, "MarshalText", "MarshalBinary", "MarshalMsgpack", "EncodeMsgpack")
})

// MayRestoreBody is like [Marshals], except for a struct from Fern, whose MarshalJSON omits the body.
func MayRestoreBody(t reflect.Type) bool {
	return Marshals(t) && !hasField(t, func(f reflect.StructField) bool { return f.Name == "extraProperties" })
}

// KeepsBodyIn reports whether t decodes itself from JSON, and keeps unexported data in its field f,
// as a generated SDK does with a response's body.
func KeepsBodyIn(t reflect.Type, f reflect.StructField) bool {
	isPrivate := Hidden(f) && f.Type.Kind() != reflect.Func || f.Tag.Get("json") == "-" && holdsResponseBody(f) && MayLose(f.Type)
	return isPrivate && hasMethod(t, "UnmarshalJSON")
}

func hasMethod(t reflect.Type, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, ok := methodLookups[name](reflect.PointerTo(t))
		return ok
	})
}

func hasField(t reflect.Type, match func(reflect.StructField) bool) bool {
	return t.Kind() == reflect.Struct && slices.ContainsFunc(DataFields(t), match)
}

func mayBeLeftOut(f reflect.StructField) bool {
	return Hidden(f) || f.Anonymous && f.Type.Kind() == reflect.Pointer || f.Tag.Get("json") == "-"
}

func isTime(t reflect.Type) bool  { return t == reflect.TypeFor[time.Time]() }
func isError(t reflect.Type) bool { return t == reflect.TypeFor[error]() }

// Intact reports whether decoded is known to hold everything in original, including fields that are
// tagged to be left out. It returns false if the type has a part that a [Comparison] doesn't look
// at.
func Intact(original, decoded reflect.Value) bool {
	if hasUncomparedPart(original.Type()) {
		return false
	}
	_, lost := Comparison{}.Loss(original, decoded)
	return !lost
}

var hasUncomparedPart = Cached(func(t reflect.Type) bool {
	isPartlyCompared := func(f reflect.StructField) bool { return f.Tag.Get("json") == "-" && MayLose(f.Type) }
	return Contains(t, func(t reflect.Type) bool {
		if t.Kind() == reflect.Struct {
			return len(DataFields(t)) < t.NumField() || hasField(t, isPartlyCompared)
		}
		return t.Kind() == reflect.Func || t.Kind() == reflect.Chan
	}, isTime)
})

// maxDepth ends the comparison of values that contain themselves.
const maxDepth = 3000

// Comparison compares a value with the copy that encoding and decoding have made of it.
type Comparison struct {
	Tag          string // fields that have "-" in this tag are not compared
	ExportedOnly bool   // unexported fields are not compared
	SkipErrors   bool   // fields of type error are not compared

	// Thorough also compares the unexported data inside some fields that are tagged json:"-", where
	// generated SDKs keep the body that their accessors read. Codecs don't set it to decide whether
	// they can store a value, because they would refuse values that they used to accept.
	Thorough bool

	Unchecked map[reflect.Type]bool // values of these types are not compared

	depth int
	seen  map[[2]reflect.Value]bool // the pairs of pointers that were compared
}

// Loss returns the path of the first part of original that decoded lacks or has changed, such as
// ".Lines[].cents". The path contains no data. An empty slice or map equals a nil one, and
// unexported fields that are zero in original are not compared.
func (c Comparison) Loss(original, decoded reflect.Value) (path string, lost bool) {
	if !original.IsValid() || !decoded.IsValid() {
		return "", original.IsValid() != decoded.IsValid()
	}
	c.depth++
	if original.Type() != decoded.Type() || c.depth > maxDepth {
		return "", true
	}
	if c.Unchecked[original.Type()] || c.Thorough && isRespelled(original, decoded) {
		return "", false
	}

	switch original.Kind() { //nolint:exhaustive // == compares the other kinds
	case reflect.Pointer, reflect.Interface:
		return c.lossInPointees(original.Elem(), decoded.Elem())
	case reflect.Struct:
		return c.lossInStruct(Addressable(original), Addressable(decoded))
	case reflect.Slice, reflect.Array, reflect.Map:
		return c.lossInElements(original, decoded)
	case reflect.Func, reflect.Chan:
		return "", false
	case reflect.Float32, reflect.Float64:
		if math.IsNaN(original.Float()) {
			return "", !math.IsNaN(decoded.Float())
		}
	}
	return "", !original.Equal(decoded)
}

// lossInPointees compares what two pointers or interfaces refer to, each pair once.
func (c Comparison) lossInPointees(original, decoded reflect.Value) (string, bool) {
	pair := [2]reflect.Value{original, decoded}
	shared := original.CanAddr() && decoded.CanAddr() && original.Addr().Equal(decoded.Addr())
	if shared || c.seen[pair] {
		return "", false
	}
	if c.seen == nil {
		c.seen = map[[2]reflect.Value]bool{}
	}
	c.seen[pair] = true
	return c.Loss(original, decoded)
}

func (c Comparison) lossInElements(original, decoded reflect.Value) (string, bool) {
	if original.Len() != decoded.Len() {
		return "", true
	}
	// Iterating over even an empty map ends the process if its owner writes to it.
	if decoded.Len() == 0 {
		return "", false
	}
	if original.Kind() == reflect.Map {
		return c.lossInMap(original, decoded)
	}
	if original.Type().Elem().Kind() == reflect.Uint8 {
		return "", !slices.Equal(Addressable(original).Bytes(), Addressable(decoded).Bytes())
	}
	for i := range original.Len() {
		if path, lost := c.Loss(original.Index(i), decoded.Index(i)); lost {
			return "[]" + path, true
		}
	}
	return "", false
}

func (c Comparison) lossInMap(original, decoded reflect.Value) (string, bool) {
	byText := sync.OnceValue(func() map[string]reflect.Value { return entriesByTimeKey(decoded) })
	for entry := original.MapRange(); entry.Next(); {
		found := decoded.MapIndex(entry.Key())
		if !found.IsValid() { // equal keys may differ for ==, as times do
			if text, ok := timeKeyText(entry.Key()); ok {
				found = byText()[text]
			}
		}
		if path, lost := c.Loss(entry.Value(), found); lost {
			return "[]" + path, true
		}
	}
	return "", false
}

func entriesByTimeKey(m reflect.Value) map[string]reflect.Value {
	entries := make(map[string]reflect.Value, m.Len())
	for entry := m.MapRange(); entry.Next(); {
		if text, ok := timeKeyText(entry.Key()); ok {
			entries[text] = entry.Value()
		}
	}
	return entries
}

// timeKeyText returns the instant and the offset of a key that is a time.
func timeKeyText(key reflect.Value) (string, bool) {
	if !key.CanInterface() {
		return "", false
	}
	t, ok := reflect.TypeAssert[time.Time](key)
	return t.Format(time.RFC3339Nano), ok
}

func (c Comparison) lossInStruct(original, decoded reflect.Value) (string, bool) {
	if isOpaque(original.Type()) {
		if equal, known := equalByMethod(original, decoded); known {
			return "", !equal
		}
	}

	for _, f := range DataFields(original.Type()) {
		field := Field(original, f.Index)
		if f.Tag.Get(c.Tag) == "-" || Hidden(f) && (c.ExportedOnly || field.IsZero()) {
			continue
		}
		if c.SkipErrors && isError(f.Type) {
			continue
		}
		inner := c
		if f.Tag.Get("json") == "-" {
			inner.ExportedOnly = !c.comparesPrivateDataIn(f)
		}
		if path, lost := inner.Loss(field, Field(decoded, f.Index)); lost {
			return "." + f.Name + path, true
		}
	}
	return "", false
}

// comparesPrivateDataIn reports whether to read the unexported fields inside f, which has the tag
// json:"-".
func (c Comparison) comparesPrivateDataIn(f reflect.StructField) bool {
	switch {
	case !c.Thorough:
		return false
	case holdsResponseBody(f):
		return true
	default:
		return !c.ExportedOnly && f.IsExported() && !mayBeShared(f.Type)
	}
}

// mayBeShared reports whether a value can lead to a shared client or cache. Reading its maps
// without their lock can end the process.
var mayBeShared = Cached(func(t reflect.Type) bool {
	return Contains(t, func(t reflect.Type) bool {
		return t.Kind() == reflect.Pointer || t.Kind() == reflect.Map || t.Kind() == reflect.Interface
	}, isTime)
})

// holdsResponseBody reports whether f, which has the tag json:"-", looks like the field where a
// generated SDK keeps a response's JSON.
func holdsResponseBody(f reflect.StructField) bool {
	return f.Name == "JSON" && f.Type.Kind() == reflect.Struct
}

// equalByMethod compares two addressable structs with their method Equal or Cmp, because a time or
// a number can have several representations. known is false if there is no such method.
func equalByMethod(a, b reflect.Value) (equal, known bool) {
	method := equalOrCmpMethod(a.Type())
	if !method.IsValid() {
		return false, false
	}
	defer func() { _ = recover() }() // the method may not accept a zero value

	if method.Type().In(1).Kind() == reflect.Pointer {
		b = b.Addr()
	}
	result := method.Call([]reflect.Value{a.Addr(), b})[0]
	if result.Kind() == reflect.Bool {
		return result.Bool(), true
	}
	return result.IsZero(), true
}

var isOpaque = Cached(Opaque)

var equalOrCmpMethod = Cached(func(t reflect.Type) reflect.Value {
	for _, name := range [...]string{"Equal", "Cmp"} {
		m, ok := methodLookups[name](reflect.PointerTo(t))
		if ok && m.Type.NumIn() == 2 && Deref(m.Type.In(1)) == t && m.Type.NumOut() == 1 {
			return m.Func
		}
	}
	return reflect.Value{}
})
