package shape

import "reflect"

// methodLookups finds the methods that this package may be asked about. Each name must be a constant in its call of
// MethodByName: after a call with a variable, the linker keeps every exported method of the user's program.
var methodLookups = map[string]func(reflect.Type) (reflect.Method, bool){
	"Cmp":            func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("Cmp") },
	"EncodeMsgpack":  func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("EncodeMsgpack") },
	"Equal":          func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("Equal") },
	"GobEncode":      func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("GobEncode") },
	"MarshalBinary":  func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalBinary") },
	"MarshalJSON":    func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalJSON") },
	"MarshalMsgpack": func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalMsgpack") },
	"MarshalText":    func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalText") },
	"String":         func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("String") },
	"UnmarshalJSON":  func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalJSON") },
}
