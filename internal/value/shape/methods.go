package shape

import "reflect"

// methodLookups has a lookup for each method that this package may be asked about. Each
// MethodByName call must use a constant, because a variable would make the linker keep every
// exported method in the user's program.
var methodLookups = map[string]func(reflect.Type) (reflect.Method, bool){
	"AppendText":        func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("AppendText") },
	"Cmp":               func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("Cmp") },
	"DecodeMsgpack":     func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("DecodeMsgpack") },
	"EncodeMsgpack":     func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("EncodeMsgpack") },
	"Equal":             func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("Equal") },
	"GobEncode":         func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("GobEncode") },
	"IsZero":            func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("IsZero") },
	"MarshalBinary":     func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalBinary") },
	"MarshalJSON":       func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalJSON") },
	"MarshalJSONTo":     func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalJSONTo") },
	"MarshalMsgpack":    func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalMsgpack") },
	"MarshalText":       func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalText") },
	"String":            func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("String") },
	"UnmarshalBinary":   func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalBinary") },
	"UnmarshalJSON":     func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalJSON") },
	"UnmarshalJSONFrom": func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalJSONFrom") },
	"UnmarshalMsgpack":  func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalMsgpack") },
	"UnmarshalText":     func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalText") },
}
